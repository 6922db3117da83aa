package relabeler

import (
	"cmp"
	"fmt"
	"maps"
	"math"
	"slices"
	"unsafe"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/zeebo/xxh3"

	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/scope"
	"github.com/strandline-db/strandline/shard/model/temporality"
)

var (
	// ErrOutOfScope is the reason for rejecting a series that a client may not write.
	ErrOutOfScope = fmt.Errorf("%w: the series is outside the scope of this client or request, or matches also-reads of its team", model.ErrBadLabels)
	// ErrCollision reports series whose samples overwrite each other because a label was replaced.
	ErrCollision = fmt.Errorf("%w: different series of the request become one, so their samples overwrite each other; "+
		"rename the label that the URL replaces, or one of the InfluxDB fields", model.ErrBadLabels)

	errMetadataScope = fmt.Errorf("%w: the metric is outside the scope of this client or request", model.ErrBadMetadata)
)

// Policy sets and checks the labels of the series of one request. It works on raw keys and caches none,
// so it treats new and known series alike. It is not safe for concurrent use.
type Policy struct {
	// Reason, if set, replaces ErrOutOfScope.
	Reason error

	names    []string      // of the labels that are set or checked, sorted
	labels   []policyLabel // by index in names
	initials [256]bool     // the first bytes of names
	unions   [][][]check   // see scope.Scope.Unions
	added    int           // maximum number of bytes that are added to a key
	checks   int

	checked, allowed bool   // see allows
	kept, rewritten  bool   // a series already had an override; normalize has shortened a key
	scratch          []byte // for Key
}

type policyLabel struct {
	value    string // empty if the label is not set
	encoded  []byte // as part of a key
	override bool   // value replaces the series' own

	// The result of scan.
	found string // refers to the key; empty if it lacks the label
	at    int    // offset at which the label belongs

	previous []byte // found in the last series that was checked
}

// check is a matcher with the index of its label.
type check struct {
	*labels.Matcher
	label int
}

// NewPolicy returns a policy that sets the overrides, adds the defaults where they are missing, and then
// rejects the series outside s. An empty override removes the label. It returns nil if there is nothing to do.
func NewPolicy(overrides map[string]string, defaults labels.Labels, s *scope.Scope) *Policy {
	if len(overrides) == 0 && defaults.IsEmpty() && s == nil {
		return nil
	}
	values := defaults.Map()
	maps.Copy(values, overrides)
	p := &Policy{names: slices.Collect(maps.Keys(values))}
	for _, m := range slices.Concat(slices.Concat(s.Unions()...)...) {
		p.names = append(p.names, m.Name)
	}
	slices.Sort(p.names)
	p.names = slices.Compact(p.names)
	for _, name := range p.names {
		l := policyLabel{value: values[name]}
		if _, l.override = overrides[name]; l.value != "" {
			l.encoded = model.AppendKeyLabel(nil, name, l.value)
		}
		p.labels, p.added = append(p.labels, l), p.added+len(l.encoded)
		if name != "" {
			p.initials[name[0]] = true
		}
	}
	for _, selectors := range s.Unions() {
		union := make([][]check, len(selectors))
		for i, ms := range selectors {
			for _, m := range ms {
				label, _ := slices.BinarySearch(p.names, m.Name)
				union[i], p.checks = append(union[i], check{m, label}), p.checks+1
			}
		}
		p.unions = append(p.unions, union)
	}
	return p
}

// Cost returns the memory that Enforce needs for a batch, and its work in bytes that take as long to store.
func (p *Policy) Cost(b *model.Batch) (memory, work int64) {
	for i := range b.Series {
		memory += int64(len(b.Series[i].Key) + p.added)
	}
	n := int64(len(b.Series) + len(b.Metadata))
	return memory + n*itemBytes, n * p.Work()
}

// Work returns the work for one series, in bytes that take as long to store. It is 0 for a nil Policy.
func (p *Policy) Work() int64 {
	if p == nil {
		return 0
	}
	return int64(p.added + len(p.names) + p.checks)
}

// Enforce applies a policy to b. Metadata has no labels, so it is rejected only if the scope excludes the metric's
// name. The caller must release the Change.
func (r *Relabeler) Enforce(p *Policy, b *model.Batch) Change {
	j := r.jobs.Get()
	out := &j.out
	*out = model.Batch{Series: out.Series, Metadata: out.Metadata, T: b.T, V: b.V, ST: b.ST, Hist: b.Hist, Exemplars: b.Exemplars}
	p.kept = false
	p.rewritten = false
	for i := range b.Series {
		key, err := p.apply(b.Series[i].Key, &j.keys)
		if err != nil {
			j.rejected = append(j.rejected, model.Rejection{Series: i, Err: err})
			continue
		}
		out.Series = append(out.Series, b.Series[i])
		out.Series[len(out.Series)-1].Key = key
		j.sources = append(j.sources, i)
	}
	if p.rewritten || p.kept && len(j.keys) > 0 {
		j.reportOverlaps(b)
	}
	for i := range b.Metadata {
		if !p.allowsFamily(&b.Metadata[i]) {
			j.undescribed = append(j.undescribed, model.MetadataRejection{Metadata: i, Err: errMetadataScope})
			continue
		}
		out.Metadata = append(out.Metadata, b.Metadata[i])
		j.sources = append(j.sources, len(b.Series)+i)
	}
	return Change{Batch: out, relabeler: r, job: j, inputSeries: len(b.Series)}
}

// Key returns the key that Enforce would store, or nil if it would reject the series or key is nil. The result
// is valid until the next call. A nil Policy returns key.
func (p *Policy) Key(key []byte) []byte {
	if p != nil && key != nil {
		p.scratch = p.scratch[:0]
		key, _ = p.apply(key, &p.scratch)
	}
	return key
}

// apply returns the key with the labels of the policy. If it is a new key, it may be appended to buffer.
func (p *Policy) apply(key []byte, buffer *[]byte) ([]byte, error) {
	if !p.scan(key) {
		normal, err := p.normalize(key)
		if err != nil {
			return nil, err
		}
		p.rewritten = p.rewritten || len(normal) < len(key)
		key = normal
		p.scan(key)
	}
	key = p.complete(key, buffer)
	if !p.allows() {
		return nil, cmp.Or(p.Reason, ErrOutOfScope)
	}
	return key, nil
}

// scan finds the policy's labels in a key, whose labels may be in any order. It returns false if the key must
// be normalized first: its encoding is unusual, or one of these labels is repeated, empty or must be replaced.
// It stops when it has found all of them, because the storage rejects a key that repeats a label.
func (p *Policy) scan(key []byte) bool {
	for i := range p.labels {
		p.labels[i].found, p.labels[i].at = "", len(key)
	}
	placed := 0 // labels whose offset is known
	for at, missing := 0, len(p.labels); missing > 0; {
		bound := 256
		if placed < len(p.names) && p.names[placed] != "" {
			bound = int(p.names[placed][0])
		}
		if at = p.skip(key, at, bound); at == len(key) {
			break
		}
		name, value, rest, ok := model.NextKeyLabel(key[at:])
		if !ok || len(name) == 0 {
			return false
		}
		for ; placed < len(p.names) && p.names[placed] <= view(name); placed++ {
			p.labels[placed].at = at
		}
		if at = len(key) - len(rest); !p.initials[name[0]] {
			continue
		}
		if i, ok := p.index(view(name), placed); ok {
			l := &p.labels[i]
			if l.found != "" || len(value) == 0 || l.override && view(value) != l.value {
				return false
			}
			l.found, p.kept, missing = view(value), p.kept || l.override, missing-1
		}
	}
	return true
}

// index returns the position of a name in p.names. In a sorted key, it is the last one that was placed.
func (p *Policy) index(name string, placed int) (int, bool) {
	if placed > 0 && p.names[placed-1] == name {
		return placed - 1, true
	}
	return slices.BinarySearch(p.names, name)
}

// skip returns the offset of the next label that scan must decode. It skips labels whose lengths take one byte,
// and whose first byte is below bound and starts no name of the policy.
func (p *Policy) skip(key []byte, at, bound int) int {
	for at+5 < len(key) {
		h := (*[5]byte)(key[at:])
		end, value := at+2+int(h[1]), at+4+int(h[3])
		if int(h[4]) >= bound || p.initials[h[4]] || h[0] != 0x0a || h[2] != 0x0a || h[1] >= 0x80 || h[3] == 0 ||
			end > len(key) || value+2 > end || key[value] != 0x12 || value+2+int(key[value+1]) != end {
			break
		}
		at = end
	}
	return at
}

// allows reports whether the scanned labels are in the scope. Consecutive series usually have the same
// values, so it evaluates the matchers only when one changes.
func (p *Policy) allows() bool {
	for i := range p.labels {
		if l := &p.labels[i]; l.found != view(l.previous) {
			l.previous, p.checked = append(l.previous[:0], l.found...), false
		}
	}
	if !p.checked {
		p.checked, p.allowed = true, p.matches(func(c check) bool { return c.Matches(p.labels[c.label].found) })
	}
	return p.allowed
}

func view(b []byte) string { return unsafe.String(unsafe.SliceData(b), len(b)) }

// normalize returns the canonical key without the labels that the policy overrides.
func (p *Policy) normalize(key []byte) (out []byte, err error) {
	if key, err = model.CanonicalKey(nil, key); err != nil {
		return nil, err
	}
	for out = key[:0]; len(key) > 0; {
		name, _, rest, _ := model.NextKeyLabel(key)
		if i, ok := slices.BinarySearch(p.names, view(name)); !ok || !p.labels[i].override {
			out = append(out, key[:len(key)-len(rest)]...)
		}
		key = rest
	}
	return out, nil
}

// complete returns the scanned key with the labels that it lacks. If it is a new key, it is appended to buffer.
func (p *Policy) complete(key []byte, buffer *[]byte) []byte {
	out, start, copied := *buffer, len(*buffer), 0
	for i := range p.labels {
		if l := &p.labels[i]; l.found == "" && l.value != "" {
			out = append(append(out, key[copied:l.at]...), l.encoded...)
			l.found, copied = l.value, l.at
		}
	}
	if len(out) == start {
		return key
	}
	*buffer = append(out, key[copied:]...)
	return slices.Clip((*buffer)[start:])
}

// matches reports whether each union has a selector whose checks all pass.
func (p *Policy) matches(passes func(check) bool) bool {
unions:
	for _, union := range p.unions {
		for _, selector := range union {
			if !slices.ContainsFunc(selector, func(c check) bool { return !passes(c) }) {
				continue unions
			}
		}
		return false
	}
	return true
}

func (p *Policy) allowsFamily(m *model.Metadata) bool {
	return slices.ContainsFunc(suffixes(m), func(suffix string) bool {
		return p.matches(func(c check) bool { return c.Name != nameLabel || c.Matches(temporality.Metric(m.Metric)+suffix) })
	})
}

// reportOverlaps reports the series of j.out that have the key of another series of b, and an overlapping time range.
func (j *job) reportOverlaps(b *model.Batch) {
	type span struct {
		input    uint64
		from, to int64
	}
	seen := make(map[uint64]span, len(j.out.Series))
	for k, s := range j.out.Series {
		x, id := span{xxh3.Hash(b.Series[j.sources[k]].Key), math.MaxInt64, math.MinInt64}, xxh3.Hash(s.Key)
		for _, t := range b.T[s.From:s.To] {
			x.from, x.to = min(x.from, t), max(x.to, t)
		}
		for _, h := range b.Hist[s.HFrom:s.HTo] {
			x.from, x.to = min(x.from, h.T), max(x.to, h.T)
		}
		if old, ok := seen[id]; ok {
			if old.input != x.input && x.from <= old.to && old.from <= x.to {
				j.rejected = append(j.rejected, model.Rejection{Series: j.sources[k], Err: ErrCollision})
			}
			x.from, x.to = min(x.from, old.from), max(x.to, old.to)
		}
		seen[id] = x
	}
}
