package samplediff

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/strandline-db/strandline/shard/model"
)

// journalLine is the format of a sentWindow in a Journal.
const journalLine = "%d %d %d %d\n"

// sentWindow is a window that must be verified, with the counts of its Tally from before it was sent.
type sentWindow struct {
	model.TimeRange
	samples, overlapping int
}

// wasAltered reports whether the destination has changed the values or timestamps of copied samples. They then look like
// its own, so more samples overlap than before, and late samples of the source do not explain that.
func (w sentWindow) wasAltered(now Tally) bool {
	return now.Overlapping-w.overlapping > max(0, now.Samples-w.samples)
}

// Journal is a file with the windows that were sent and have not been verified. Without it, a later run could not
// distinguish altered samples from the destination's own. A nil Journal stores nothing.
type Journal struct {
	path    string
	earlier []sentWindow
}

// OpenJournal reads a journal, which need not exist. It is valid for one source, destination and selector.
func OpenJournal(path string) (*Journal, error) {
	text, err := os.ReadFile(path)
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return nil, err
	}
	return &Journal{path: path, earlier: parseJournal(string(text))}, nil
}

// parseJournal skips empty and invalid lines.
func parseJournal(text string) (windows []sentWindow) {
	for line := range strings.Lines(text) {
		var w sentWindow
		_, err := fmt.Sscanf(line, journalLine, &w.MinT, &w.MaxT, &w.samples, &w.overlapping)
		if err == nil && w.MinT <= w.MaxT && line == w.line() {
			windows = append(windows, w)
		}
	}
	return windows
}

func (w sentWindow) line() string {
	return fmt.Sprintf(journalLine, w.MinT, w.MaxT, w.samples, w.overlapping)
}

// Clear forgets the earlier runs.
func (j *Journal) Clear() error { return j.replace(nil) }

// add records a window before it is sent.
func (j *Journal) add(w sentWindow) error {
	if j == nil {
		return nil
	}
	if err := os.MkdirAll(filepath.Dir(j.path), 0o700); err != nil {
		return err
	}
	f, err := os.OpenFile(j.path, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	_, err = f.WriteString("\n" + w.line()) // a crash may have left an incomplete line
	return errors.Join(err, f.Close())
}

// replace sets the contents atomically. It removes a journal without windows.
func (j *Journal) replace(windows []sentWindow) error {
	if j == nil {
		return nil
	}
	j.earlier = windows
	if len(windows) == 0 {
		if err := os.Remove(j.path); !errors.Is(err, os.ErrNotExist) {
			return err
		}
		return nil
	}
	var text []byte
	for _, w := range windows {
		text = append(text, w.line()...)
	}
	if err := os.WriteFile(j.path+".tmp", text, 0o600); err != nil {
		return err
	}
	return os.Rename(j.path+".tmp", j.path)
}
