package endpoint

import (
	"fmt"
	"io"
	"os"
	"strings"

	"github.com/tenure-go/tenure/internal/drivers/tlsfiles"
)

const maxFileSize = 1 << 20

// readFile leaves the path out of its errors, in case the secret itself was passed by mistake.
func (e *Endpoint) readFile(flag, path string) ([]byte, error) {
	text, err := e.readOrRecall(path)
	if failure, ok := err.(*os.PathError); ok {
		return nil, fmt.Errorf("reading %s: %w", e.source(flag), failure.Err)
	}
	if len(text) > maxFileSize {
		return nil, fmt.Errorf("%s must be at most 1 MiB", e.source(flag))
	}
	return text, err
}

// readOrRecall opens a stream only once. A second read would block, find nothing, or take the input of the command of run.
func (e *Endpoint) readOrRecall(path string) ([]byte, error) {
	if text, ok := e.streams[path]; ok {
		return text, nil
	}
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	text, err := io.ReadAll(io.LimitReader(f, maxFileSize+1))
	if err == nil && e.credentials == nil && isStream(f) {
		if e.streams == nil {
			e.streams = map[string][]byte{}
		}
		e.streams[path] = text
	}
	return text, err
}

// isStream also covers an inherited descriptor of a regular file, which on some systems keeps its position when it is opened again.
func isStream(f *os.File) bool {
	info, err := f.Stat()
	return err != nil || !info.Mode().IsRegular() || f.Name() == "/dev/stdin" || strings.HasPrefix(f.Name(), "/dev/fd/")
}

func (e *Endpoint) readPEM(flag, path string, check tlsfiles.Check) ([]byte, error) {
	content, err := e.readFile(flag, path)
	if err != nil {
		return nil, err
	}
	text, err := check.Decode(content)
	if err != nil {
		return nil, fmt.Errorf("%s %w", e.source(flag), err)
	}
	return text, nil
}
