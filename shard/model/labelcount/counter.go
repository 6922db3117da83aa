package labelcount

import (
	"context"
	"slices"
	"strings"
	"unsafe"

	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/budget"
)

// The approximate sizes in bytes, without text, for which a read is charged.
const (
	valueCountBytes  = 24
	nameBytes        = 96
	counterBytes     = 3 * valueCountBytes // in a growing slice, and in a map
	fingerprintBytes = 24
)

// Counter counts series by label.
type Counter struct {
	without string
	series  int
	names   map[string]*values
	memory  budget.Meter

	seen       map[uint64]struct{} // see IsNew
	seenMemory budget.Meter
	key        []byte // scratch
}

// values has the counts of one label name.
type values struct {
	counts    []model.ValueCount
	positions map[string]int // in counts
}

// New returns a counter that ignores the label without, unless that is empty. It must be closed.
func New(ctx context.Context, without string) *Counter {
	memory := budget.Meter{Read: budget.Of(ctx)}
	return &Counter{without: without, names: map[string]*values{}, memory: memory, seen: map[uint64]struct{}{}, seenMemory: memory}
}

// Close releases the memory of the counter, but not that of its result.
func (c *Counter) Close() {
	c.memory.ReleaseTo(0)
	c.seenMemory.ReleaseTo(0)
}

// Fingerprint returns the model.Fingerprint of a key without the ignored label.
func (c *Counter) Fingerprint(key []byte) uint64 {
	c.key = model.AppendKeyWithout(c.key[:0], key, c.without)
	return model.Fingerprint(c.key)
}

// IsNew records the Fingerprint of a series, and reports whether it is the first with it.
func (c *Counter) IsNew(fingerprint uint64) (bool, error) {
	known := len(c.seen)
	c.seen[fingerprint] = struct{}{}
	if len(c.seen) == known {
		return false, nil
	}
	return true, c.seenMemory.Add(fingerprintBytes)
}

// ForgetSeries frees what IsNew has recorded, once none of those series can occur again.
func (c *Counter) ForgetSeries() {
	clear(c.seen)
	c.seenMemory.ReleaseTo(0)
}

// AddTotal counts series whose labels the caller passes to AddLabel.
func (c *Counter) AddTotal(series int) { c.series += series }

// AddLabel counts series for a label.
func (c *Counter) AddLabel(name, value string, series int) error {
	if series == 0 || name == c.without && name != "" {
		return nil
	}

	size := 0
	of := c.names[name]
	if of == nil {
		of = &values{positions: map[string]int{}}
		c.names[strings.Clone(name)] = of
		size = 4*nameBytes + len(name)
	}
	if i, known := of.positions[value]; known {
		of.counts[i].Series += series
		return nil
	}

	value = strings.Clone(value)
	of.positions[value] = len(of.counts)
	of.counts = append(of.counts, model.ValueCount{Value: value, Series: series})
	return c.memory.Add(size + counterBytes + len(value))
}

// AddSeries counts each of some series.
func (c *Counter) AddSeries(list []model.Series) error {
	for _, s := range list {
		c.series++
		for cursor := s.KeyCursor(); ; {
			name, value, _, ok := model.NextKeyLabel(model.KeyBytes(cursor.Next()))
			if !ok {
				break
			}
			if err := c.AddLabel(borrow(name), borrow(value), 1); err != nil {
				return err
			}
		}
	}
	return nil
}

func borrow(b []byte) string { return unsafe.String(unsafe.SliceData(b), len(b)) }

// AddNewSeries is AddSeries for those that IsNew accepts.
func (c *Counter) AddNewSeries(list []model.Series) error {
	for i, s := range list {
		fingerprint := s.Fingerprint()
		if c.without != "" {
			fingerprint = c.Fingerprint(s.Key())
		}

		isNew, err := c.IsNew(fingerprint)
		if isNew && err == nil {
			err = c.AddSeries(list[i : i+1])
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// Add adds the counts of series that have not been counted otherwise.
func (c *Counter) Add(counts *model.LabelCounts) error {
	c.series += counts.Series
	for name, list := range counts.Labels {
		for _, v := range list {
			if err := c.AddLabel(name, v.Value, v.Series); err != nil {
				return err
			}
		}
	}
	return nil
}

// Result returns the counts, which stay charged until the read is closed.
func (c *Counter) Result() (*model.LabelCounts, error) {
	counts := &model.LabelCounts{Series: c.series, Labels: make(map[string][]model.ValueCount, len(c.names))}
	for name, of := range c.names {
		counts.Labels[name] = slices.Clone(of.counts)
	}
	return counts, c.memory.Read.Reserve(int64(Bytes(counts)))
}

// Bytes returns the approximate memory of a result.
func Bytes(counts *model.LabelCounts) (size int) {
	for name, list := range counts.Labels {
		size += nameBytes + len(name) + valueCountBytes*cap(list)
		for _, v := range list {
			size += len(v.Value)
		}
	}
	return size
}
