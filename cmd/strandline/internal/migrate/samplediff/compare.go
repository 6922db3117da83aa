package samplediff

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/strandline-db/strandline/shard/model"
)

// Options are the settings that Compare and Copy share.
type Options struct {
	Ranges      []model.TimeRange // to read, oldest first, without overlaps
	Tolerance   float64           // allowed difference of two values, relative to the larger one
	WindowBytes int               // memory limit for the samples of each server; default: 20 MiB
	// VaryingLabels can differ between the servers for the same series, so they do not divide the work.
	VaryingLabels []string
	// Progress, which may be nil, receives the milliseconds of each completed range and the samples of each completed part.
	Progress func(millis int64, samples int)
}

func (o *Options) ensureDefaults() {
	o.WindowBytes = cmp.Or(o.WindowBytes, defaultWindowBytes)
	if o.Progress == nil {
		o.Progress = func(int64, int) {}
	}
}

// CompareOptions configure Compare.
type CompareOptions struct {
	Options
	Reference, Tested Server
	// IgnoreExtraSeries skips a series of the tested server in the windows in which the reference does not have it.
	IgnoreExtraSeries bool
}

// Comparison is the result of Compare.
type Comparison struct {
	Equal int `json:"equal"`
	// Downsampled is the number of estimates, and of samples that the other server has replaced with estimates.
	Downsampled int `json:"downsampled"`
	// Unsupported is the number of NaN values and stale markers that the other server cannot return.
	Unsupported int         `json:"unsupported"`
	Differences Differences `json:"differences"`
}

// Compare compares the samples of two servers, and between Strandline servers also which of them are deltas. It does
// not compare start timestamps, exemplars and metadata.
func Compare(ctx context.Context, o CompareOptions) (*Comparison, error) {
	o.ensureDefaults()
	o.Reference.normalizeBounds = true
	o.Tested.normalizeBounds = true
	c := &Comparison{}
	w := walker{Options: &o.Options, sources: []Source{o.Reference.Source}, minLength: time.Minute.Milliseconds()}
	if !o.IgnoreExtraSeries {
		w.sources = append(w.sources, o.Tested.Source)
	}
	w.visit = func(p Part, maxBytes int) (*window, error) {
		want, err := o.Reference.load(ctx, p, maxBytes, nil)
		if err != nil {
			return want, fmt.Errorf("reading the other server: %w", err)
		}
		identities := map[string]bool{}
		for identity := range want.series {
			identities[identity] = true
		}
		var wanted map[string]bool
		if o.IgnoreExtraSeries {
			wanted = identities
		}
		got, err := o.Tested.load(ctx, p, maxBytes, wanted)
		if err != nil {
			return got, fmt.Errorf("reading this server: %w", err)
		}
		for identity := range got.series {
			identities[identity] = true
		}
		before := c.Equal
		for _, identity := range slices.Sorted(maps.Keys(identities)) {
			c.addSeries(&o, identity, want.get(identity), got.get(identity))
		}
		o.Progress(0, c.Equal-before)
		return larger(want, got), nil
	}
	return c, w.walk(ctx)
}

func (c *Comparison) addSeries(o *CompareOptions, identity string, want, got *series) {
	allowed := toleranceFor(o.Tolerance, o.Reference.Fidelity, o.Tested.Fidelity, want.samples)
	allowed.deltasDiffer = o.Reference.HasTemporality && o.Tested.HasTemporality
	p := match(want.samples, got.samples, allowed)
	c.Equal += p.equal
	c.Downsampled += remove(&p.missing, func(s sample) bool { return s.estimate || contains(got.downsampled, s.t) })
	c.Downsampled += remove(&p.extra, func(s sample) bool { return s.estimate || contains(want.downsampled, s.t) })
	c.Downsampled += remove(&p.conflicts, func(x conflict) bool { return x.want.estimate || x.got.estimate })
	c.Unsupported += remove(&p.missing, o.Tested.Fidelity.omits)
	c.Unsupported += remove(&p.extra, o.Reference.Fidelity.omits)
	findings := appendFinding(nil, Missing, identity, p.missing)
	findings = appendFinding(findings, Extra, identity, p.extra)
	findings = appendConflicts(findings, identity, p.conflicts)
	if len(got.keys) > max(1, len(want.keys)) && len(got.samples) > 0 {
		findings = appendFinding(findings, Split, identity, got.samples)
		split := &findings[len(findings)-1]
		split.got = model.LabelsOf(got.keys[0]).String()
		split.want = model.LabelsOf(got.keys[1]).String()
	}
	c.Differences.add(findings)
}
