//go:build !linux

package sessionfile

import (
	"errors"
	"io/fs"
	"os"
)

func openRegular(string, int) (*os.File, fs.FileInfo, error) { return nil, nil, errors.ErrUnsupported }

func identify(*os.File) (identity, error) { return identity{}, errors.ErrUnsupported }

func pidNamespace() string { return "" }

func (command) lives() bool { return false }

func isFull(error) bool { return false }

func lockExclusive(*os.File) error { return errors.ErrUnsupported }

func lockShared(*os.File) error { return errors.ErrUnsupported }

// Unlock does nothing, because no file can be locked.
func Unlock(*os.File) {}

// Inspect knows nothing on these systems.
func Inspect(string) (Use, []string) { return Live, nil }

func lockByte(*os.File, int64) {}
