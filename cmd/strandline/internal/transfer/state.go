package transfer

import (
	"bufio"
	"encoding/base64"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
)

// State remembers, in a small file, which parts of a run are done, so that a run that was broken off
// goes on. A line is a part: the time and series of its witness, then its name.
type State struct {
	path string
	done map[string]bool
	last Witness
}

// OpenState reads the file at path, if there is one.
func OpenState(path string) (*State, error) {
	s := &State{path: path, done: map[string]bool{}}
	f, err := os.Open(path)
	if errors.Is(err, os.ErrNotExist) {
		return s, nil
	} else if err != nil {
		return nil, err
	}
	defer f.Close()
	lines := bufio.NewScanner(f)
	lines.Buffer(nil, 1<<20)
	for lines.Scan() {
		var w Witness
		var key string
		at, rest, _ := strings.Cut(lines.Text(), " ")
		key, name, ok := strings.Cut(rest, " ")
		if _, err := fmt.Sscan(at, &w.T); err != nil || !ok {
			break // the machine went down while it was written
		}
		if w.Key, err = base64.RawStdEncoding.DecodeString(key); err != nil {
			break
		}
		s.done[name] = true
		if len(w.Key) > 0 {
			s.last = w
		}
	}
	return s, lines.Err()
}

// Has reports whether a part is done.
func (s *State) Has(name string) bool { return s.done[name] }

// Len returns how many parts are done.
func (s *State) Len() int { return len(s.done) }

// Last returns a sample of the latest part that had any.
func (s *State) Last() Witness { return s.last }

// Add notes that a part is done.
func (s *State) Add(name string, w Witness) error {
	s.done[name] = true
	if err := os.MkdirAll(filepath.Dir(s.path), 0o700); err != nil {
		return err
	}
	f, err := os.OpenFile(s.path, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	_, err = fmt.Fprintf(f, "%d %s %s\n", w.T, base64.RawStdEncoding.EncodeToString(w.Key), name)
	return errors.Join(err, f.Close())
}

// Forget removes what is remembered.
func (s *State) Forget() error {
	clear(s.done)
	if err := os.Remove(s.path); !errors.Is(err, os.ErrNotExist) {
		return err
	}
	return nil
}
