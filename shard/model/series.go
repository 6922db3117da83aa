package model

import (
	"sync"

	"github.com/prometheus/prometheus/model/labels"
)

// Series is one selected series. Its methods may be called until its selection or stream is closed, or in a
// Reader.Scan until the callback returns.
//
// The four methods that describe the labels may be called concurrently. Different series of a selection may be read
// concurrently, but each series by one goroutine at a time.
//
// To change the labels or the samples of a series, use [NewSeries]. A type that embeds a Series and overrides Labels or
// Read would still return the original data from the other methods, which queries prefer. Only [Wrap] prevents that.
type Series interface {
	// Labels returns the labels, which are immutable and remain valid after the selection is closed. It may decode them
	// on each call, so the next three methods are cheaper.
	Labels() labels.Labels
	// Key returns the canonical key of the labels (see AppendKey). The storage owns it: it must not
	// be modified, or used after the selection is closed.
	Key() []byte
	// KeyCursor returns a cursor at the first label. Unlike Key, it need not build the key.
	KeyCursor() KeyCursor
	// Fingerprint returns the [Fingerprint] of the key. Unlike Key, it need not build the key.
	Fingerprint() uint64

	// Read appends the series' samples in the selection's range to dst: in order of
	// time, one per timestamp. dst is the caller's; nothing in it aliases storage. It must honor
	// dst.Context and dst.Fill. After an error, dst can have some of the samples.
	Read(dst *Columns) error
	// ReadWindows is Read for empty columns, and calling Read is a correct implementation. It may omit samples that are
	// in no window. It may also replace consecutive floats that are in the same windows with fewer entries that satisfy
	// w.Need, in which case dst.N contains the number of samples that each entry represents. Start timestamps
	// may be omitted unless w.Starts requires them. See also Columns.Drain and Columns.Histograms.
	ReadWindows(dst *Columns, w *Windows) error
}

// Prefetcher is a Series of a local shard, which can prepare the CPU cache for reading several series in a row.
type Prefetcher interface {
	// Prefetch starts loading the memory that reading the windows of the series in next will use. later are
	// the series that will probably be next in the following call. It ignores series of other types, does no
	// I/O, and has no other effect. The goroutine that is about to read next calls it.
	Prefetch(next, later []Series, w *Windows)
}

// NewSeries returns a series with the given labels, whose samples all come from read. See Series.Read.
func NewSeries(ls labels.Labels, read func(dst *Columns) error) Series {
	return &funcSeries{labels: ls, read: read}
}

type funcSeries struct {
	labels labels.Labels
	read   func(*Columns) error

	encode sync.Once // sets key
	key    []byte
}

// Labels implements Series.
func (s *funcSeries) Labels() labels.Labels { return s.labels }

// Key implements Series.
func (s *funcSeries) Key() []byte {
	s.encode.Do(func() { s.key = AppendKey(nil, s.labels) })
	return s.key
}

// KeyCursor implements Series.
func (s *funcSeries) KeyCursor() KeyCursor { return NewKeyCursor(s.Key()) }

// Fingerprint implements Series.
func (s *funcSeries) Fingerprint() uint64 { return Fingerprint(s.Key()) }

// Read implements Series.
func (s *funcSeries) Read(dst *Columns) error { return s.read(dst) }

// ReadWindows implements Series.
func (s *funcSeries) ReadWindows(dst *Columns, _ *Windows) error { return s.read(dst) }
