package sessionfile

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/tenure-go/tenure/internal/adapter/procgroup"
)

var errNotRegular = errors.New("it is not a regular file")

// openRegular does not block on a named pipe.
func openRegular(path string, access int) (*os.File, fs.FileInfo, error) {
	file, err := os.OpenFile(path, access|unix.O_NONBLOCK|unix.O_NOCTTY, 0)
	if err != nil {
		return nil, nil, err
	}
	info, err := file.Stat()
	if err == nil && !info.Mode().IsRegular() {
		err = errNotRegular
	}
	if err != nil {
		file.Close()
		return nil, nil, err
	}
	return file, info, nil
}

const (
	bcachefsMagic = 0xca451a4e
	zfsMagic      = 0x2fc12fc1
)

// localFileSystems keep their locks in this kernel. EXT4_SUPER_MAGIC includes ext2 and ext3.
var localFileSystems = []uint32{
	unix.EXT4_SUPER_MAGIC, unix.XFS_SUPER_MAGIC, unix.BTRFS_SUPER_MAGIC, unix.F2FS_SUPER_MAGIC, bcachefsMagic, zfsMagic,
	unix.TMPFS_MAGIC, unix.RAMFS_MAGIC, unix.OVERLAYFS_SUPER_MAGIC,
}

// identify also applies rule 4.
func identify(file *os.File) (identity, error) {
	var system unix.Statfs_t
	var stat unix.Stat_t
	if err := errors.Join(unix.Fstatfs(int(file.Fd()), &system), unix.Fstat(int(file.Fd()), &stat)); err != nil {
		return identity{}, err
	}
	if !slices.Contains(localFileSystems, uint32(system.Type)) {
		return identity{}, fmt.Errorf("its file system (type %#x) is not known to be local; choose a path on a local disk or tmpfs", uint32(system.Type))
	}
	boot, err := os.ReadFile("/proc/sys/kernel/random/boot_id")
	if err != nil {
		return identity{}, err
	}
	id := identity{Boot: strings.TrimSpace(string(boot)), Device: uint64(stat.Dev), Inode: stat.Ino}
	if id.Boot == "" {
		return identity{}, errors.New("the boot id in /proc is empty")
	}
	return id, nil
}

// pidNamespace returns "" if /proc does not show it.
func pidNamespace() string {
	name, _ := os.Readlink("/proc/self/ns/pid")
	return name
}

// lives can be wrongly true after the group's id has been reused. The TTL then applies.
func (c command) lives() bool {
	return c.Group > 1 && c.Namespace == pidNamespace() && procgroup.Lives(c.Group)
}

func isFull(err error) bool { return errors.Is(err, unix.ENOSPC) || errors.Is(err, unix.EDQUOT) }

func lockExclusive(file *os.File) error { return flock(file, unix.LOCK_EX) }

func lockShared(file *os.File) error { return flock(file, unix.LOCK_SH) }

// Unlock releases the lock for every process that shares the descriptor. Their work must have ended.
func Unlock(file *os.File) {
	_ = flock(file, unix.LOCK_UN) // Otherwise the lock lasts until they have all closed the descriptor.
}

func flock(file *os.File, operation int) error {
	err := unix.Flock(int(file.Fd()), operation|unix.LOCK_NB)
	if errors.Is(err, unix.EWOULDBLOCK) {
		return ErrInUse
	}
	return err
}
