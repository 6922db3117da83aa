package shard

import (
	"encoding/binary"
	"math"
	"slices"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/strandline-db/strandline/shard/model/pair"
)

// A Cutoff selects the samples before T of the series that match.
type Cutoff struct {
	Match Matchers `json:"match"` // empty: all series
	T     int64    `json:"t"`     // milliseconds; math.MinInt64 selects no samples
}

// Cutoffs is an ordered list of rules. Only the first one that matches a series applies to it.
// A list is immutable once it is shared.
type Cutoffs []Cutoff

// Find returns the position of the first rule that matches the series with a key, or -1.
func (cs Cutoffs) Find(key []byte) int {
	return slices.IndexFunc(cs, func(c Cutoff) bool { return c.Match.Fit(key) })
}

// Of returns the cutoff of the series with a key, or math.MinInt64 if no rule matches.
func (cs Cutoffs) Of(key []byte) int64 {
	if i := cs.Find(key); i >= 0 {
		return cs[i].T
	}
	return math.MinInt64
}

// Latest returns the maximum cutoff. No rule selects a sample at or after it.
func (cs Cutoffs) Latest() int64 {
	t := int64(math.MinInt64)
	for _, c := range cs {
		t = max(t, c.T)
	}
	return t
}

// SameMatchers reports whether two lists differ at most in their times.
func (cs Cutoffs) SameMatchers(other Cutoffs) bool {
	return slices.EqualFunc(cs, other, func(a, b Cutoff) bool {
		return slices.EqualFunc(a.Match, b.Match, func(x, y *labels.Matcher) bool {
			return x.Type == y.Type && x.Name == y.Name && x.Value == y.Value
		})
	})
}

// Covers reports whether cs has the same matchers as other and no earlier time. In that case, it
// selects every sample that other does.
func (cs Cutoffs) Covers(other Cutoffs) bool {
	return cs.SameMatchers(other) && slices.EqualFunc(cs, other, func(a, b Cutoff) bool { return a.T >= b.T })
}

// AtLeast returns a copy in which no time is earlier than t.
func (cs Cutoffs) AtLeast(t int64) Cutoffs {
	out := slices.Clone(cs)
	for i := range out {
		out[i].T = max(out[i].T, t)
	}
	return out
}

// appendCutoffs appends the encoding of a list in a log entry. See FORMAT.md.
func appendCutoffs(dst []byte, cs Cutoffs) []byte {
	dst = binary.AppendUvarint(dst, uint64(len(cs)))
	for _, c := range cs {
		dst = binary.AppendVarint(appendMatchers(dst, c.Match), c.T)
	}
	return dst
}

// cutoffs is the inverse of appendCutoffs. It rounds times down to whole deduplication buckets.
func (r *reader) cutoffs() (cs Cutoffs) {
	for n := r.Count(); n > 0 && !r.Bad; n-- {
		c := Cutoff{Match: r.matchers(), T: math.MinInt64}
		if t := r.Varint(); t > math.MinInt64+pair.Bucket {
			c.T = floorTo(t, pair.Bucket)
		}
		cs = append(cs, c)
	}
	return cs
}
