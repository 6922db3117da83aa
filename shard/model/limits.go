package model

import (
	"fmt"
	"strings"
	"unicode/utf8"
	"unsafe"

	"github.com/cespare/xxhash/v2"
)

// Size limits for stored data, measured in its stored form. The underlying libraries and file
// formats have hard limits, and exceeding one would cause a panic, stop the node or produce an
// unreadable file. Each limit here is below the hard limit that it protects, and well above the
// needs of real metrics.
const (
	// MaxLabels is the maximum size in bytes of the key of a series or an exemplar. It protects two
	// limits: labels.Labels panics on a name or value of 16 MiB, and a block section, which may
	// hold the labels of 960 exemplars or 64 series, is limited to 1 GiB.
	MaxLabels = 1 << 20
	// MaxHistogram is the maximum size in bytes of a native histogram. A block section may hold 480
	// of them.
	MaxHistogram = 1 << 20
	// MaxMetricName is the maximum size in bytes of the name in a Metadata, which is bbolt's
	// maximum key size. Replicas skip longer names in the log, so this value must never change.
	MaxMetricName = 32 << 10
	// MaxDescription is the maximum total size in bytes of the type, help and unit in a Metadata.
	// All metadata is sent to a new replica in one message of at most 256 MiB.
	MaxDescription = 64 << 10
	// MaxBatch is the maximum size in bytes of the operations that are committed together. A larger
	// Batch is stored in parts. A WAL write is limited to 128 MiB and a message between nodes to
	// 256 MiB, and both are shared with other batches.
	MaxBatch = 64 << 20
	// MaxRecordKey and MaxRecordValue limit the size of a Record. MaxRecordChange limits the total
	// size of the keys and values in one change, which is a single log entry.
	MaxRecordKey    = 512
	MaxRecordValue  = 256 << 10
	MaxRecordChange = 32 << 20
)

// maxLabelText is the longest name or value that labels.Labels can hold.
const maxLabelText = 1<<24 - 1

// labelText is a name or value of a key as text, without a copy. Earlier versions stored some
// that labels.Labels can't hold: of these it is the beginning, and what tells it from others.
func labelText(b []byte) string {
	if len(b) <= maxLabelText {
		return unsafe.String(unsafe.SliceData(b), len(b))
	}
	const shown = 128
	return fmt.Sprintf("%s... (%d bytes, xxHash64 %016x)", strings.ToValidUTF8(string(b[:shown]), ""), len(b), xxhash.Sum64(b))
}

// Check returns an error that wraps ErrBadMetadata if the metadata cannot be stored.
func (m *Metadata) Check() error {
	if n := len(m.Type) + len(m.Help) + len(m.Unit); n > MaxDescription {
		return fmt.Errorf("%w: type, help and unit total %d bytes; the maximum is %d", ErrBadMetadata, n, MaxDescription)
	}
	return m.CheckName()
}

// CheckName is like Check, but checks only the name.
func (m *Metadata) CheckName() error {
	if n := len(m.Metric); n > MaxMetricName {
		return fmt.Errorf("%w: the metric name is %d bytes long; the maximum is %d", ErrBadMetadata, n, MaxMetricName)
	}
	return nil
}

// Size returns the total size of the strings in bytes.
func (m *Metadata) Size() int { return len(m.Metric) + len(m.Type) + len(m.Help) + len(m.Unit) }

// Valid returns the metadata as it is stored, with only valid UTF-8.
func (m Metadata) Valid() Metadata {
	for _, s := range []*string{&m.Metric, &m.Type, &m.Help, &m.Unit} {
		*s = strings.ToValidUTF8(*s, string(utf8.RuneError))
	}
	return m
}
