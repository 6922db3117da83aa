package main

import (
	"archive/tar"
	"bytes"
	"errors"
	"fmt"
	"io"
	"os/exec"
	"strings"
)

// changedFiles returns the Go files that differ between a commit and the working tree, including deleted and untracked ones.
func changedFiles(dir, commit string) (map[string]bool, error) {
	tracked, err := git(dir, "diff", "--name-only", "--no-renames", commit, "--", "*.go")
	if err != nil {
		return nil, err
	}
	untracked, err := git(dir, "ls-files", "--others", "--exclude-standard", "--", "*.go")
	if err != nil {
		return nil, err
	}
	files := map[string]bool{}
	for name := range strings.Lines(tracked + untracked) {
		files[strings.TrimSpace(name)] = true
	}
	return files, nil
}

// oldDeclarations returns the fingerprints of all declarations that some files have in a commit.
func oldDeclarations(dir, commit string, files map[string]bool) (map[string]bool, error) {
	archive, err := git(dir, "archive", "--format=tar", commit, "--", "*.go")
	if err != nil {
		return nil, err
	}
	old := map[string]bool{}
	entries := tar.NewReader(strings.NewReader(archive))
	for {
		entry, err := entries.Next()
		if errors.Is(err, io.EOF) {
			return old, nil
		} else if err != nil {
			return nil, err
		}
		if !files[entry.Name] {
			continue
		}
		text, err := io.ReadAll(entries)
		if err != nil {
			return nil, err
		}
		file, err := parse(entry.Name, text)
		if err != nil {
			continue // A file that was invalid has no unchanged declarations.
		}
		for _, declaration := range file.syntax.Decls {
			for _, fingerprint := range file.fingerprints(declaration) {
				old[fingerprint] = true
			}
		}
	}
}

func git(dir string, args ...string) (string, error) {
	var stderr bytes.Buffer
	cmd := exec.Command("git", append([]string{"-C", dir, "-c", "core.quotePath=false"}, args...)...)
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		return "", fmt.Errorf("git %s: %w: %s", args[0], err, bytes.TrimSpace(stderr.Bytes()))
	}
	return string(out), nil
}
