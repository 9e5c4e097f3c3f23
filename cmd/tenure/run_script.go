package main

import (
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

var shells = []string{"sh", "ash", "bash", "dash", "ksh", "zsh"}

// warnOfScript explains a script that will fail with a misleading error, such as "no such file" for a Windows line ending. The script
// is the program at path, or the first argument of a shell.
func (o *runOptions) warnOfScript(path string, args []string) {
	executed := true
	if slices.Contains(shells, filepath.Base(path)) && len(args) > 0 {
		path = args[0]
		executed = false
	}
	if cause := scriptFault(startOfFile(path), executed); cause != "" {
		o.notice("warning: the script %.200q %s", path, cause)
	}
}

// startOfFile returns "" unless path is a regular file. Reading a pipe would take its data from the command.
func startOfFile(path string) string {
	if info, err := os.Stat(path); err != nil || !info.Mode().IsRegular() || strings.HasPrefix(path, "/dev/") {
		return ""
	}
	file, err := os.Open(path)
	if err != nil {
		return ""
	}
	defer file.Close()
	start, _ := io.ReadAll(io.LimitReader(file, 1024)) // The command reports an error itself.
	return string(start)
}

func scriptFault(start string, executed bool) string {
	line, _, _ := strings.Cut(start, "\n")
	interpreter, named := strings.CutPrefix(line, "#!")
	switch {
	case isUTF16(start):
		return "is UTF-16 text; convert it with dos2unix"
	case strings.Contains(start, "\x00") && !named: // It is a binary.
		return ""
	case strings.HasPrefix(start, bom):
		return "starts with a byte order mark, which breaks its first line; convert it with dos2unix"
	case strings.HasSuffix(line, "\r"):
		return "has Windows line endings; convert it with dos2unix"
	}
	if words := strings.Fields(interpreter); executed && named && len(words) > 0 {
		if _, err := os.Stat(words[0]); os.IsNotExist(err) {
			return "names an interpreter that does not exist: " + words[0]
		}
	}
	return ""
}
