package scraper

import (
	"encoding/binary"
	"encoding/json"
	"errors"
	"io"
	"io/fs"
	"iter"
	"os"
	"time"

	"github.com/golang/snappy"
	"github.com/prometheus/prometheus/model/labels"

	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/wal/vfs"
)

// maxSnappyRatio exceeds the highest compression ratio that Snappy can reach.
const maxSnappyRatio = 32

var errCorruptSeries = errors.New("the saved series are corrupt")

// savedTarget is a target that this node had scraped when it saved its targets. Options.StateFile has one per line, as JSON.
type savedTarget struct {
	Job        string        `json:"job"` // the name of the job, which can differ from the label
	Labels     labels.Labels `json:"labels"`
	LastScrape int64         `json:"lastScrape"` // in Unix milliseconds
	Interval   time.Duration `json:"interval"`
	Series     []byte        `json:"series"` // see encodeSeries
	// Checkpoint means that the process continued afterwards. Series is then empty, and LastScrape can be too early.
	Checkpoint bool     `json:"checkpoint,omitempty"`
	Overridden []string `json:"overridden,omitempty"` // see overriddenLabels
}

// encodeSeries returns series keys as a Snappy block. Each key has its length as a uvarint prefix.
func encodeSeries(series iter.Seq[[]byte]) []byte {
	var keys []byte
	for key := range series {
		keys = binary.AppendUvarint(keys, uint64(len(key)))
		keys = append(keys, key...)
	}
	return snappy.Encode(nil, keys)
}

// decodeSeries reverses encodeSeries. It omits the series with invalid labels, which the storage has rejected.
func decodeSeries(block []byte) (series [][]byte, _ error) {
	if n, err := snappy.DecodedLen(block); err != nil || n > maxSnappyRatio*len(block) {
		return nil, errCorruptSeries
	}
	keys, err := snappy.Decode(nil, block)
	if err != nil {
		return nil, errCorruptSeries
	}
	for len(keys) > 0 {
		length, prefix := binary.Uvarint(keys)
		if prefix <= 0 || length > uint64(len(keys)-prefix) {
			return nil, errCorruptSeries
		}
		keys = keys[prefix:]
		if key := keys[:length]; model.CheckKey(key) == nil {
			series = append(series, key)
		}
		keys = keys[length:]
	}
	return series, nil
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
func (t *term) targetsToSave(checkpoint bool) (targets []savedTarget) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.mu.unsaved = false
	builder := labels.NewBuilder(labels.EmptyLabels())
	for target, state := range t.mu.targets {
		series := state.list.TrackedKeys()
		if checkpoint {
			series = func(func([]byte) bool) {}
		}
		targets = append(targets, savedTarget{
			Job:        target.Job,
			Labels:     target.Labels(builder),
			LastScrape: state.lastScrape.UnixMilli(),
			Interval:   state.interval,
			Series:     encodeSeries(series),
			Checkpoint: checkpoint,
			Overridden: state.overridden,
		})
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
