package shard

import (
	"cmp"
	"context"
	"encoding/binary"
	"math"
	"slices"
	"time"

	"github.com/strandline-db/strandline/shard/internal/index"
)

// Retention is the state of the retention rules. It is immutable, and nil in a shard that has never
// had a rule.
//
// The current rules work like the shard's cutoff: they hide older samples in every source and reject
// older writes. An entry that only advances their times therefore replaces them, and the state does
// not grow. Any other entry might uncover samples that are still on disk. It moves the rules that it
// replaces to Former, where they apply to the sources written up to that entry, as a Keep does. They
// are forgotten when they have been applied to all blocks (see expire.go).
type Retention struct {
	// Index is the last log entry that did more than advance the times.
	Index  uint64        `json:"index"`
	Rules  Cutoffs       `json:"rules,omitempty"`
	Former []FormerRules `json:"former,omitempty"` // in log order
}

// FormerRules are retention rules that the log entry Index has replaced.
type FormerRules struct {
	Index uint64  `json:"index"`
	Rules Cutoffs `json:"rules"`
}

// AppendRetentionOp appends an operation that replaces the retention rules, and sets the shard's
// cutoff, which applies to all series, to cut (milliseconds). Times may move back, so that older
// writes are accepted again, but samples that have expired do not reappear. No rule may name the
// label of a deduplication.
func AppendRetentionOp(dst []byte, cut int64, rules Cutoffs) []byte {
	return appendCutoffs(binary.AppendVarint(append(dst, opRetention), cut), rules)
}

// RetentionRules returns the retention rules as of the last applied entry.
func (s *Shard) RetentionRules() Cutoffs { return s.head.state().retention.Current() }

// HasHadRetentionRules reports whether any retention rule has ever been in effect, as of the last applied entry.
func (s *Shard) HasHadRetentionRules() bool { return s.head.state().retention != nil }

// Current returns the rules in effect.
func (r *Retention) Current() Cutoffs {
	if r == nil {
		return nil
	}
	return r.Rules
}

func (r *Retention) index() uint64 {
	if r == nil {
		return 0
	}
	return r.Index
}

func (r *Retention) former() []FormerRules {
	if r == nil {
		return nil
	}
	return r.Former
}

// retainLocked applies a retention operation at the end of its entry.
func (h *head) retainLocked(index uint64, cut int64, rules Cutoffs) {
	cut = h.alignLocked(cut)
	for i := range rules {
		rules[i].T = h.alignLocked(rules[i].T)
	}
	old := h.mu.retention
	next := &Retention{Index: old.index(), Rules: rules, Former: old.former()}
	if cut >= h.mu.cut && rules.Covers(old.Current()) {
		h.advanceLocked(old.Current(), rules)
	} else {
		// The last rule preserves the shard's cutoff, which may move back too.
		replaced := append(old.Current().AtLeast(h.mu.cut), Cutoff{T: h.mu.cut})
		next.Index, next.Former = index, append(slices.Clip(next.Former), FormerRules{index, replaced})
		h.separateLocked(index, replaced.Latest())
		h.expiredLocked(math.MinInt64, rules.Latest())
	}
	if h.mu.retention = next; cut > h.mu.cut {
		h.cutLocked(cut)
	}
	h.mu.cut = cut
}

// advanceLocked reports the time ranges that expire between two lists with the same matchers.
func (h *head) advanceLocked(from, to Cutoffs) {
	for i := range to {
		h.expiredLocked(from[i].T, to[i].T)
	}
}

// expiredLocked notifies caches and live queries that some samples in [from, to) have expired.
func (h *head) expiredLocked(from, to int64) {
	if from >= to {
		return
	}
	h.mu.changes.set(wholeBuckets(from, to))
	h.eachWatchLocked(func(w *Watch) {
		n := w.pendingNews()
		n.Expired, n.Reset = max(n.Expired, to), n.Reset || to <= 0 // Expired cannot express such a time
	})
}

// separateLocked ends the head generations that have samples before t, so that later writes for
// that time are not mistaken for expired samples.
func (h *head) separateLocked(index uint64, t int64) {
	for s := range h.mu.byNo.allSeen {
		if s.lastT < t {
			s.hideLast() // the sample at lastT may have expired, so a retry is not a duplicate
		}
		if minT, _ := s.activeRange(); s.hasActive() && minT < t {
			h.endGenerationLocked(s, index)
		}
	}
}

// writeCutoff is the minimum timestamp that a series accepts. It starts as an upper bound for all
// series, so that the rules are evaluated only for series with old samples.
type writeCutoff struct {
	t     int64
	exact bool
}

// belowCutoffLocked reports whether a series rejects a sample at t < c.t, and makes c exact.
func (h *head) belowCutoffLocked(s *series, t int64, c *writeCutoff) bool {
	if rules := h.mu.retention.Current(); !c.exact && len(rules) > 0 {
		h.mem.buf = h.mu.keys.Append(h.mem.buf[:0], s.key)
		*c = writeCutoff{max(h.mu.cut, rules.Of(h.mem.buf)), true}
	}
	return t < c.t
}

// from returns r if it may hide a sample at or after minT, and otherwise nil.
func (r *Retention) from(minT int64) *Retention {
	if r.Current().Latest() > minT || r.separates(0, minT) {
		return r
	}
	return nil
}

// separates reports whether former rules may hide a sample at or after minT in a source that ends
// at log index to.
func (r *Retention) separates(to uint64, minT int64) bool {
	return slices.ContainsFunc(r.former(), func(f FormerRules) bool { return f.Index >= to && f.Rules.Latest() > minT })
}

// narrow returns ks with the limits that the rules impose on the series with a key, so that
// keeps.span gives the visible time range of each of its sources. Only samples at or after minT are
// of interest. The result is not in log order.
func (r *Retention) narrow(ks keeps, key []byte, minT int64) keeps {
	if r == nil {
		return ks
	}
	add := func(index uint64, rules Cutoffs) {
		if rules.Latest() <= minT {
			return
		}
		if t := rules.Of(key); t > minT {
			ks = append(slices.Clip(ks), Keep{Index: index, MinT: t, MaxT: math.MaxInt64})
		}
	}
	for _, f := range r.Former {
		add(f.Index, f.Rules)
	}
	add(math.MaxUint64, r.Rules)
	return ks
}

// keepsOf returns the limits on the visible time range of one series. Every read of a source must
// apply them: keepsOf(key).span(to, minT, maxT) is the visible part of a source that ends at log
// index to. sel.keeps alone is sufficient only if sel.retention is nil.
func (sel *Selection) keepsOf(key []byte) keeps { return sel.retention.narrow(sel.keeps, key, sel.lo) }

// hidesSeries reports whether the visibility of samples depends on the labels of their series.
func (sel *Selection) hidesSeries() bool { return sel.deletes != nil || sel.retention != nil }

// rulesMayHide reports whether retention rules may hide samples of a block, so that a rule does not slow down the search
// of all history.
func (sel *Selection) rulesMayHide(ctx context.Context, b *liveBlock) (bool, error) {
	if sel.retention.separates(b.ref.ToIndex, b.ref.MinT) {
		return true, nil
	}
	for _, rule := range sel.retention.Current() {
		if rule.T <= b.ref.MinT {
			continue
		}
		ords, err := index.Select(index.Cancelable(ctx, b.r.WithContext(ctx)), rule.Match)
		if err != nil || len(ords) > 0 {
			return true, err
		}
	}
	return false, nil
}

// withFormer returns r with other former rules, which it sorts and deduplicates.
func (r *Retention) withFormer(former ...[]FormerRules) *Retention {
	if r == nil {
		return nil
	}
	all := slices.Concat(former...)
	slices.SortStableFunc(all, func(a, b FormerRules) int { return cmp.Compare(a.Index, b.Index) })
	all = slices.CompactFunc(all, func(a, b FormerRules) bool { return a.Index == b.Index && a.Rules.Covers(b.Rules) })
	return &Retention{Index: r.Index, Rules: r.Rules, Former: all}
}

// formerWhere returns the former rules that satisfy a condition.
func (r *Retention) formerWhere(ok func(FormerRules) bool) []FormerRules {
	return slices.DeleteFunc(slices.Clone(r.former()), func(f FormerRules) bool { return !ok(f) })
}

// left returns r without the former rules that apply to none of the blocks.
func (r *Retention) left(blocks []BlockRef) *Retention {
	return r.withFormer(r.formerWhere(func(f FormerRules) bool {
		return slices.ContainsFunc(blocks, func(b BlockRef) bool { return f.reaches(&b) })
	}))
}

// rebased returns the head's state r after a change of the manifest, which is authoritative for the
// former rules up to its log index.
func (r *Retention) rebased(m *Manifest) *Retention {
	return r.withFormer(m.Retention.former(), r.formerWhere(func(f FormerRules) bool { return f.Index > m.Applied }))
}

// reaches reports whether a block may contain samples that only these rules hide.
func (f *FormerRules) reaches(b *BlockRef) bool {
	return f.Index >= b.ToIndex && f.Index > b.RetainedBy && f.Rules.Latest() > b.MinT
}

// changedSince reports whether the rules differ from an earlier state by more than an advance of d.
func (r *Retention) changedSince(old *Retention, d time.Duration) bool {
	return r.index() != old.index() ||
		!slices.EqualFunc(r.Current(), old.Current(), func(a, b Cutoff) bool { return a.T <= b.T+d.Milliseconds() })
}
