package otlp

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strconv"

	"github.com/prometheus/prometheus/model/value"

	"github.com/strandline-db/strandline/shard/model"
)

// lookback is the default lookback delta of PromQL, in milliseconds.
const lookback = 5 * 60 * 1000

// translator converts decoded data points to samples, and passes them to an appender.
type translator struct {
	*decoder
	out *appender

	names    labelNames
	families map[instrument]*family
	natives  nativeBuffers

	// The labels of the current resource, and those together with the labels of the current scope.
	resourceLabels, sharedLabels []sharedLabel
	pointLayout, resourceLayout  layout
	targetAttributes             []attribute
	times                        []int64 // of the current resource's stored points
	boundLabels                  boundLabels

	// labels is the key of the current data point. Its series replace the labels at nameAt and boundAt.
	labels          []byte
	nameAt, boundAt span

	untranslated int // data points that were rejected without a series
}

// reset keeps only the capacity of the buffers.
func (t *translator) reset() {
	clear(t.names.known)
	clear(t.families)
	t.names = labelNames{known: t.names.known}
	t.natives.reset()
	t.pointLayout.reset()
	t.resourceLayout.reset()
	t.resourceLabels = emptied(t.resourceLabels)
	t.sharedLabels = emptied(t.sharedLabels)
	t.targetAttributes = emptied(t.targetAttributes)
	t.untranslated = 0
}

func (t *translator) translate() error {
	t.names.meter, t.names.settings = t.meter, t.settings
	for _, r := range t.resources {
		t.resource(r)
	}
	t.out.flush()
	return t.err
}

func (t *translator) resource(r resource) {
	attributes := within(t.attributes, r.attributes)
	promoted, resourceErr := t.names.appendPromoted(emptied(t.resourceLabels), attributes)
	t.resourceLabels = keepLast(appendIdentity(promoted, attributes))
	t.times = t.times[:0]
	for i := r.scopes.from; i < r.scopes.to && t.err == nil; i++ {
		s := &t.scopes[i]
		invalid := cmp.Or(resourceErr, t.enterScope(s))
		for k := s.metrics.from; k < s.metrics.to && t.err == nil; k++ {
			t.metric(&t.metrics[k], invalid)
		}
	}
	if len(t.times) > 0 && t.err == nil {
		t.targetInfo(attributes)
	}
}

// enterScope sets t.sharedLabels.
func (t *translator) enterScope(s *scope) (err error) {
	t.pointLayout.merged = false
	t.sharedLabels = append(emptied(t.sharedLabels), t.resourceLabels...)
	if t.settings.promotesScope(s) {
		t.sharedLabels, err = t.names.appendScope(t.sharedLabels, s, within(t.attributes, s.attributes))
		t.sharedLabels = keepLast(t.sharedLabels)
	}
	return err
}

// metric translates the data points of m, or rejects them if invalid is not nil.
func (t *translator) metric(m *metric, invalid error) {
	f := t.families[m.instrument]
	if f == nil {
		t.spend(familyBytes + 6*(len(m.name)+len(m.unit)))
		f = newFamily(m, t.settings)
		t.families[m.instrument] = f
	}
	invalid = cmp.Or(invalid, f.err)
	for i := m.points.from; i < m.points.to && t.err == nil; i++ {
		p, err := &t.points[i], invalid
		if err == nil {
			err = t.setLabels(&t.pointLayout, within(t.attributes, p.attributes), t.sharedLabels)
		}
		if err != nil {
			p.rejected = true
			t.untranslated++
			t.noteError(m, err)
			continue
		}
		if !f.described {
			f.described = true
			t.out.describe(f.metadata)
		}
		t.point(i, m.kind, f)
		if !p.rejected && (len(t.times) == 0 || t.times[len(t.times)-1] != p.t) {
			t.times = push(t.meter, t.times, p.t)
		}
	}
}

// setLabels sets the labels from which key builds the next keys.
func (t *translator) setLabels(l *layout, attributes []attribute, shared []sharedLabel) error {
	if err := l.arrange(attributes, &t.names); err != nil {
		return err
	}
	t.labels = l.appendLabels(t.labels[:0], attributes, shared)
	t.nameAt = labelSpan(t.labels, "__name__")
	return nil
}

// key returns the key of a series of the current data point. name is its encoded __name__ label, and bound is
// its le or quantile label, if any.
func (t *translator) key(name, bound []byte) []byte {
	key := t.out.keys.allocate(len(t.labels) + len(name) + len(bound))
	key = append(key, t.labels[:t.nameAt.from]...)
	key = append(key, name...)
	if bound == nil {
		return append(key, t.labels[t.nameAt.to:]...)
	}
	key = append(key, t.labels[t.nameAt.to:t.boundAt.from]...)
	key = append(key, bound...)
	return append(key, t.labels[t.boundAt.to:]...)
}

func (t *translator) point(i int, kind metricKind, f *family) {
	p := &t.points[i]
	exemplars := within(t.exemplars, p.exemplars)
	for k := range exemplars { // The timestamp is optional in some senders.
		exemplars[k].T = cmp.Or(exemplars[k].T, p.t)
	}
	switch {
	case kind == kindGauge || kind == kindSum:
		t.float(i, t.key(f.name, nil), p.value, exemplars)
	case kind == kindSummary:
		t.summary(i, f)
	case kind == kindHistogram && !t.settings.ConvertHistogramsToNHCB:
		t.classicHistogram(i, f, exemplars)
	default:
		h := t.natives.convert(t.decoder, p, kind)
		key := t.key(f.name, nil)
		if err := h.Validate(); err != nil {
			t.out.skip(p, key, fmt.Errorf("%w: histogram at %s: %w", model.ErrBadSample, model.Moment(p.t), err))
			return
		}
		t.distributions[p.distribution].native = h
		t.out.add(key, &sample{point: int32(i), v: h.Sum, native: true}, exemplars)
	}
}

func (t *translator) float(i int, key []byte, v float64, exemplars []model.Exemplar) {
	if t.points[i].stale {
		v = math.Float64frombits(value.StaleNaN)
	}
	t.out.add(key, &sample{point: int32(i), v: v}, exemplars)
}

func (t *translator) summary(i int, f *family) {
	p := &t.points[i]
	d := &t.distributions[p.distribution]
	t.float(i, t.key(f.count, nil), float64(d.count), nil)
	t.float(i, t.key(f.sum, nil), p.value, nil)
	t.boundAt = labelSpan(t.labels, "quantile")
	for k, bits := range within(t.counts, d.positive.counts) {
		if t.err != nil {
			return
		}
		quantile := t.boundLabels.label("quantile", k, t.bounds[d.bounds.from+k])
		t.float(i, t.key(f.name, quantile), math.Float64frombits(bits), nil)
	}
}

func (t *translator) classicHistogram(i int, f *family, exemplars []model.Exemplar) {
	p := &t.points[i]
	d := &t.distributions[p.distribution]
	t.float(i, t.key(f.count, nil), float64(d.count), nil)
	if p.hasValue {
		t.float(i, t.key(f.sum, nil), p.value, nil)
	}
	t.boundAt = labelSpan(t.labels, "le")
	bounds, counts := within(t.bounds, d.bounds), within(t.counts, d.positive.counts)
	var cumulative uint64
	for k := 0; k < min(len(bounds), len(counts)) && t.err == nil; k++ {
		cumulative += counts[k]
		bound := math.Float64frombits(bounds[k])
		if math.IsInf(bound, 1) { // That bucket is derived from the count.
			continue
		}
		n := slices.IndexFunc(exemplars, func(e model.Exemplar) bool { return e.Value > bound })
		if n < 0 {
			n = len(exemplars)
		}
		t.float(i, t.key(f.bucket, t.boundLabels.label("le", k, bounds[k])), float64(cumulative), exemplars[:n])
		exemplars = exemplars[n:]
	}
	infinity := t.boundLabels.label("le", len(bounds), math.Float64bits(math.Inf(1)))
	t.float(i, t.key(f.bucket, infinity), float64(d.count), exemplars)
}

// boundLabels has the last le or quantile label for each position, because the data points of a metric
// usually have the same bounds.
type boundLabels [64]struct {
	name    string
	bits    uint64
	encoded []byte
}

// label returns the encoded label for a bound, which is given as the bits of a float64. The result is
// valid until the next call.
func (b *boundLabels) label(name string, position int, bits uint64) []byte {
	l := &b[position%len(b)]
	if l.name != name || l.bits != bits {
		var buffer [32]byte
		text := strconv.AppendFloat(buffer[:0], math.Float64frombits(bits), 'f', -1, 64)
		l.name, l.bits = name, bits
		l.encoded = model.AppendKeyLabel(l.encoded[:0], name, view(text))
	}
	return l.encoded
}

// targetInfo adds the target_info series of the current resource, if that has a job or an instance and
// any other attribute.
func (t *translator) targetInfo(attributes []attribute) {
	if !slices.ContainsFunc(attributes, func(a attribute) bool { return !isIdentifying(a.key) }) {
		return
	}
	t.targetAttributes = append(emptied(t.targetAttributes), attributes...)
	if !t.settings.KeepIdentifyingResourceAttributes {
		t.targetAttributes = slices.DeleteFunc(t.targetAttributes, func(a attribute) bool { return isIdentifying(a.key) })
	}
	t.resourceLayout.merged = false
	t.sharedLabels = appendIdentity(emptied(t.sharedLabels), attributes)
	if err := t.setLabels(&t.resourceLayout, t.targetAttributes, t.sharedLabels); err != nil {
		t.out.warn(fmt.Sprintf("target_info was not stored: resource attribute: %v", err))
		return
	}
	if !model.KeyHas(t.labels, "job") && !model.KeyHas(t.labels, "instance") {
		return
	}
	const name = "target_info"
	t.out.describe(model.Metadata{Metric: name, Type: "gauge", Help: "Target metadata"})
	t.scratch = model.AppendKeyLabel(t.scratch[:0], "__name__", name)
	t.out.addInfo(t.key(t.scratch, nil), targetInfoTimes(t.times))
}

// targetInfoTimes returns the timestamps of target_info for those of a resource's points, which it sorts. As in
// Prometheus, they are half a lookback apart from the first point to the last. Gaps longer than the lookback
// are not filled, because no series of the resource has a value there.
func targetInfoTimes(points []int64) (times []int64) {
	slices.Sort(points)
	for len(points) > 0 {
		last := 0
		for last+1 < len(points) && points[last+1]-points[last] <= lookback {
			last++
		}
		for t := points[0]; t < points[last]; t += lookback / 2 {
			times = append(times, t)
		}
		times = append(times, points[last])
		points = points[last+1:]
	}
	return times
}
