package serieskeys

import (
	"strings"
	"sync"
	"sync/atomic"
)

// Symbols interns the text of labels for several tables. The zero value is ready for use. It is safe for
// concurrent use.
type Symbols struct {
	scarce atomic.Bool
	mu     struct {
		sync.Mutex
		dictionary
	}
}

type dictionary struct {
	labels     []string
	index      labelIndex
	refs       []uint16 // number of tables that use each label
	unused     int      // number of labels that no table uses
	text       int      // bytes of all labels
	unusedText int      // bytes of the unused labels
}

// SetScarce specifies whether memory is scarce. If so, s and its tables are compacted for a much smaller gain.
func (s *Symbols) SetScarce(scarce bool) {
	s.scarce.Store(scarce)
	s.release(nil)
}

// tolerated returns how much of a total may be unused, which is normally total/divisor.
func (s *Symbols) tolerated(total, divisor int) int {
	if s.scarce.Load() {
		return total / 100
	}
	return total / divisor
}

// acquire adds a reference to a label, and returns its interned copy. hash must be the result of hashLabel.
func (s *Symbols) acquire(label string, hash uint64) string {
	s.mu.Lock()
	defer s.mu.Unlock()
	n, known := s.mu.index.find(s.mu.labels, label, hash)
	if !known {
		return s.addLocked(strings.Clone(label), hash, 1)
	}

	s.mu.refs[n]++
	if s.mu.refs[n] == 1 {
		s.mu.unused--
		s.mu.unusedText -= len(label)
	}
	return s.mu.labels[n]
}

// Share returns a label as a string. That is the interned text if there is one, and otherwise a copy. s may be nil.
func (s *Symbols) Share(label []byte) string {
	if s == nil {
		return string(label)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if n, known := s.mu.index.find(s.mu.labels, borrow(label), hashLabel(borrow(label))); known {
		return s.mu.labels[n]
	}
	return string(label)
}

func (s *Symbols) addLocked(label string, hash uint64, refs uint16) string {
	s.mu.labels, s.mu.refs = append(s.mu.labels, label), append(s.mu.refs, refs)
	s.mu.index.addLast(s.mu.labels, hash)
	s.mu.text += len(label)
	return label
}

// release removes a reference from each label. Unused labels are freed in batches.
func (s *Symbols) release(labels []string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, label := range labels {
		n, _ := s.mu.index.find(s.mu.labels, label, hashLabel(label))
		s.mu.refs[n]--
		if s.mu.refs[n] == 0 {
			s.mu.unused++
			s.mu.unusedText += len(label)
		}
	}
	if s.mu.unused <= s.tolerated(len(s.mu.labels), 4) && s.mu.unusedText <= s.tolerated(s.mu.text, 4) {
		return
	}

	all, refs := s.mu.labels, s.mu.refs
	s.mu.dictionary = dictionary{}
	for n, label := range all {
		if refs[n] > 0 {
			s.addLocked(label, hashLabel(label), refs[n])
		}
	}
}

// Bytes returns the approximate memory usage.
func (s *Symbols) Bytes() int64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	return int64(s.mu.text + 18*cap(s.mu.labels) + s.mu.index.bytes())
}

// LabelSet numbers distinct labels from 0. The zero value is empty. It is not safe for concurrent use.
type LabelSet struct {
	labels []string
	index  labelIndex
}

// Find returns the number of a label, if it is in the set.
func (s *LabelSet) Find(label []byte) (_ uint32, known bool) {
	if len(s.labels) == 0 { // This saves hashing the label.
		return 0, false
	}
	return s.index.find(s.labels, borrow(label), hashLabel(borrow(label)))
}

// Add adds a label that is not in the set, and returns its number.
func (s *LabelSet) Add(label string) uint32 {
	s.labels = append(s.labels, label)
	s.index.addLast(s.labels, hashLabel(label))
	return uint32(len(s.labels) - 1)
}

// Label returns the label with number n.
func (s *LabelSet) Label(n uint32) string { return s.labels[n] }

// All returns the labels by number. The caller must not modify the slice.
func (s *LabelSet) All() []string { return s.labels }

// Len returns the number of labels.
func (s *LabelSet) Len() int { return len(s.labels) }
