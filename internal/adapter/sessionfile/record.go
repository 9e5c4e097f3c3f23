package sessionfile

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"os"
)

// The file's first line is its record:
//
//	tenure-session-file VERSION CRC-32 JSON
const (
	magic   = "tenure-session-file "
	version = "1"
	maxSize = 1 << 20 // About 3,000 sessions.
)

// identity distinguishes a file from its copies, and from itself in another boot.
type identity struct {
	Boot   string `json:"boot"`
	Device uint64 `json:"device"`
	Inode  uint64 `json:"inode"`
}

type record struct {
	identity
	Sessions []Session `json:"sessions"`
	Command  command   `json:"command,omitzero"`
}

// command is a process group that does the work of the file's process.
type command struct {
	Namespace string `json:"namespace"`
	Group     int    `json:"group"`
}

var (
	errOtherData    = errors.New("it has other data, which is left unchanged; delete the file, or choose another path")
	errDamaged      = errors.New("it is empty, truncated or damaged")
	errVersion      = errors.New("a later release wrote it")
	errOtherBoot    = errors.New("it was written in another boot, or on another host")
	errCommandLives = errors.New("the command of its process still runs")
	errCopied       = errors.New("it is a copy of another file")
)

func checksum(data []byte) string { return fmt.Sprintf("%08x", crc32.ChecksumIEEE(data)) }

// writeRecord overwrites the file, because a renamed file would not have the lock. It does not sync, because a record counts
// only until the next boot.
func writeRecord(file *os.File, r record) error {
	body, _ := json.Marshal(r) // Strings and numbers always encode.
	line := fmt.Appendf(nil, "%s%s %s %s\n", magic, version, checksum(body), body)
	if len(line) > maxSize {
		return fmt.Errorf("its %d sessions need more than %d bytes", len(r.Sessions), maxSize)
	}
	if _, err := file.WriteAt(line, 0); err != nil {
		return err
	}
	return file.Truncate(int64(len(line)))
}

// readRecord applies rules 3 and 5. The caller holds the lock.
func readRecord(file *os.File, id identity) ([]Session, error) {
	data, err := io.ReadAll(io.NewSectionReader(file, 0, maxSize))
	if err != nil {
		return nil, fmt.Errorf("%w: %w", errOtherData, err)
	}
	r, err := decodeRecord(data)
	switch {
	case err != nil:
		return nil, err
	case len(r.Sessions) == 0: // The process had closed, so there is nothing to prove.
		return nil, nil
	case r.Boot != id.Boot:
		return nil, errOtherBoot
	case r.Device != id.Device || r.Inode != id.Inode:
		return nil, errCopied
	case r.Command.lives():
		return nil, errCommandLives
	}
	return r.Sessions, nil
}

func decodeRecord(data []byte) (r record, _ error) {
	text := bytes.TrimRight(data, "\x00\n") // A crash of the host can leave zeros.
	if len(data) < maxSize && bytes.HasPrefix([]byte(magic), text) {
		return r, errDamaged
	}
	text, ours := bytes.CutPrefix(data, []byte(magic))
	if !ours {
		return r, errOtherData
	}
	line, _, complete := bytes.Cut(text, []byte("\n"))
	fields := bytes.SplitN(line, []byte(" "), 3)
	switch {
	case complete && string(fields[0]) != version:
		return r, errVersion
	case !complete || len(fields) != 3 || string(fields[1]) != checksum(fields[2]):
		return r, errDamaged
	case json.Unmarshal(fields[2], &r) != nil:
		return record{}, errDamaged
	}
	return r, nil
}
