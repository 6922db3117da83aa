package scraper

import (
	"encoding/json"
	"errors"
	"io"
	"io/fs"
	"os"
	"time"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/strandline-db/strandline/wal/vfs"
)

// savedTarget is a target that this node had scraped when it saved its targets. Options.StateFile has one per line, as JSON.
// Earlier releases write the field series instead of footprint, which is ignored.
type savedTarget struct {
	Job        string        `json:"job"` // the name of the job, which can differ from the label
	Labels     labels.Labels `json:"labels"`
	LastScrape int64         `json:"lastScrape"` // in Unix milliseconds; the storage can have later scrapes
	Interval   time.Duration `json:"interval"`
	Footprint  *footprint    `json:"footprint,omitempty"`
}

// writeSavedTargets replaces a file with the given targets.
func writeSavedTargets(name string, targets []savedTarget) error {
	return vfs.WriteWith(vfs.OS{}, name, func(w io.Writer) error {
		encoder := json.NewEncoder(w)
		for i := range targets {
			if err := encoder.Encode(&targets[i]); err != nil {
				return err
			}
		}
		return nil
	})
}

// targetsToSave includes the targets that have moved or were removed, because they may still need stale markers.
func (t *term) targetsToSave() (targets []savedTarget) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.mu.unsaved = false
	builder := labels.NewBuilder(labels.EmptyLabels())
	for target, state := range t.mu.targets {
		saved := savedTarget{Job: target.Job, Labels: target.Labels(builder), LastScrape: state.lastScrape.UnixMilli(), Interval: state.interval}
		if !state.footprint.Labels.IsEmpty() {
			saved.Footprint = new(state.footprint)
		}
		targets = append(targets, saved)
	}
	return targets
}

// readSavedTargets returns nothing if the file does not exist.
func readSavedTargets(name string) ([]savedTarget, error) {
	f, err := os.Open(name)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	defer f.Close()
	return decodeSavedTargets(f)
}

func decodeSavedTargets(r io.Reader) (targets []savedTarget, _ error) {
	for decoder := json.NewDecoder(r); decoder.More(); {
		var saved savedTarget
		if err := decoder.Decode(&saved); err != nil {
			return nil, err
		}
		targets = append(targets, saved)
	}
	return targets, nil
}
