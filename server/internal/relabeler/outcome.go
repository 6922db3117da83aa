package relabeler

import (
	"bytes"
	"encoding/binary"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/strandline-db/strandline/shard/model"
)

// maxSearchedKey is the size in bytes above which an edit does not reuse parts of the old key,
// because searching for them takes quadratic time.
const maxSearchedKey = 4 << 10

// outcome is what the rules do to a series. The zero value leaves it unchanged. Many series have equal
// outcomes, because an edit refers to the old key by position, so the cache stores each only once.
type outcome struct {
	dropped  bool
	merged   bool   // an earlier series has the same labels after relabeling
	mayMerge bool   // a Drop may give another series the same labels
	byDrop   bool   // a Drop took effect
	err      error  // why the series is rejected
	rules    string // the indexes in ruleSet.counters of the rules that took effect, as 32-bit integers
	// edit builds the new key. It is a sequence of operations, each a 32-bit length and either a
	// 32-bit offset in the old key, or literalOffset and that many bytes.
	edit string
	size int // of the new key
}

const literalOffset = 1<<32 - 1

// compact returns a copy whose strings are adjacent, so that applying it reads fewer cache lines.
func (o outcome) compact() *outcome {
	both := o.rules + o.edit
	o.rules, o.edit = both[:len(o.rules)], both[len(o.rules):]
	return &o
}

// seriesOutcome evaluates the rules for a key, which need not be canonical.
func (s *ruleSet) seriesOutcome(key []byte) (o outcome) {
	canonical := key
	if model.CheckKey(key) != nil {
		var err error
		if canonical, err = model.CanonicalKey(nil, key); err != nil {
			return o // The storage rejects it and reports the reason.
		}
	}
	applied := make([]byte, 0, 64)
	input := model.KeyLabels(canonical)
	if len(s.rules) == 0 && !input.Has(nameLabel) {
		return o // Drops do not change how the storage treats it.
	}
	ls, err := s.rules.Evaluate(input, func(rule int, _ labels.Labels) {
		applied = binary.LittleEndian.AppendUint32(applied, uint32(rule))
	})
	if err != nil {
		return outcome{err: err}
	}
	if after := s.drops.Apply(ls); !labels.Equal(after, ls) {
		o.byDrop = true
		counter := len(s.rules)
		if ls = after; !ls.IsEmpty() {
			counter++
		}
		applied = binary.LittleEndian.AppendUint32(applied, uint32(counter))
	}
	o.rules, o.dropped = string(applied), ls.IsEmpty()
	o.merged = !o.dropped && s.origins.collides(input.Hash(), ls.Hash())
	if !o.dropped && len(applied) > 0 {
		o.setEdit(key, ls)
	}
	// A series that never had a removed label is unchanged, but can still collide with one that had it.
	metric := ls.Get(nameLabel)
	o.mayMerge = !o.dropped && !IsAlertState(metric) && (s.losesLabel[""] || s.losesLabel[metric])
	return o
}

// setEdit sets the edit that turns key into the canonical key of ls.
func (o *outcome) setEdit(key []byte, ls labels.Labels) {
	if len(key) > maxSearchedKey {
		key = nil
	}
	edit, label := make([]byte, 0, 256), make([]byte, 0, 256)
	from, to := 0, 0 // the part of key that is not in edit yet
	endCopy := func() {
		if to > from {
			edit = appendOperation(edit, to-from, uint32(from))
		}
	}
	ls.Range(func(l labels.Label) {
		label = model.AppendKeyLabel(label[:0], l.Name, l.Value)
		o.size += len(label)
		if bytes.HasPrefix(key[to:], label) {
			to += len(label)
			return
		}
		endCopy()
		if at := bytes.Index(key, label); at >= 0 {
			from, to = at, at+len(label)
			return
		}
		from = to
		edit = append(appendOperation(edit, len(label), literalOffset), label...)
	})
	endCopy()
	o.edit = string(edit)
}

func appendOperation(edit []byte, length int, offset uint32) []byte {
	return binary.LittleEndian.AppendUint32(binary.LittleEndian.AppendUint32(edit, uint32(length)), offset)
}

// appendKey appends the result of applying the edit to key.
func (o *outcome) appendKey(dst, key []byte) []byte {
	for edit := model.KeyBytes(o.edit); len(edit) > 0; {
		n, offset := binary.LittleEndian.Uint32(edit), binary.LittleEndian.Uint32(edit[4:])
		if edit = edit[8:]; offset == literalOffset {
			dst, edit = append(dst, edit[:n]...), edit[n:]
		} else {
			dst = append(dst, key[offset:offset+n]...)
		}
	}
	return dst
}

// count adds n to the element of counts for each rule that took effect.
func (o *outcome) count(counts []int, n int) {
	for rules := model.KeyBytes(o.rules); len(rules) > 0; rules = rules[4:] {
		counts[binary.LittleEndian.Uint32(rules)] += n
	}
}

// familyOutcome evaluates nameRules for metadata. The edit is the new name of the family.
func familyOutcome(rules Rules, m *model.Metadata) outcome {
	name := familyName(rules, m)
	if name == m.Metric {
		return outcome{}
	}
	return outcome{dropped: name == "", edit: string([]byte(name))} // The cache must not keep the batch's memory.
}
