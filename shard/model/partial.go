package model

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"
)

// Omissions records the data that a read has skipped because it is corrupt or cannot be read from the
// object store. A nil *Omissions means that the read must not skip anything. It is safe for concurrent use.
type Omissions struct {
	mu      sync.Mutex
	byShard map[int]*omission
	objects map[int]ObjectOmission // by shard
	outage  error
}

// omission is what was left out of one shard.
type omission struct {
	blocks     map[string]bool
	minT, maxT int64
}

// omissionsKey is that of a leave in a context.
type omissionsKey struct{}

// leave is what a read may do without.
type leave struct {
	*Omissions
	samplesOnly bool // an index that is damaged fails the read: another replica may have it
	needObjects bool // a failure of the object store fails the read
}

// AllowOmissions returns a context in which reads skip corrupt data. If it is also the Context of the
// Columns, they skip data that the object store does not return. Omitted reports what they skipped.
func AllowOmissions(ctx context.Context) context.Context {
	return context.WithValue(ctx, omissionsKey{}, leave{Omissions: &Omissions{}})
}

// OmitSamplesOnly returns a context for reads that can be retried on another replica if they fail
// early. A corrupt index makes them fail. Corrupt samples that are found later are skipped if ctx
// allows it.
func OmitSamplesOnly(ctx context.Context) context.Context {
	l, _ := ctx.Value(omissionsKey{}).(leave)
	if l.Omissions == nil {
		return ctx
	}
	l.samplesOnly = true
	return context.WithValue(ctx, omissionsKey{}, l)
}

// RequireObjects returns a context in which reads fail if the object store does. It is for responses
// that cannot carry a warning: unlike corrupt data, the missing samples are available to a retry.
func RequireObjects(ctx context.Context) context.Context {
	l, _ := ctx.Value(omissionsKey{}).(leave)
	l.needObjects = true
	return context.WithValue(ctx, omissionsKey{}, l)
}

// ObjectOmissionsOf returns the Omissions in which a read with ctx records the samples that the object
// store does not return, or nil if the read must fail instead.
func ObjectOmissionsOf(ctx context.Context) *Omissions {
	if l, _ := ctx.Value(omissionsKey{}).(leave); !l.needObjects {
		return l.Omissions
	}
	return nil
}

// OmitNothing returns a context in which reads fail on any corruption.
func OmitNothing(ctx context.Context) context.Context {
	return context.WithValue(ctx, omissionsKey{}, leave{})
}

// OmissionsOf returns the Omissions in which a read with ctx records skipped samples and skipped
// indexes. Each is nil if the read must fail instead.
func OmissionsOf(ctx context.Context) (samples, indexes *Omissions) {
	l, _ := ctx.Value(omissionsKey{}).(leave)
	if l.samplesOnly {
		return l.Omissions, nil
	}
	return l.Omissions, l.Omissions
}

// Add records a skipped block of a shard, with its time range in milliseconds.
func (o *Omissions) Add(shard int, block string, minT, maxT int64) {
	o.mu.Lock()
	defer o.mu.Unlock()
	x := o.byShard[shard]
	if x == nil {
		x = &omission{blocks: map[string]bool{}, minT: minT, maxT: maxT}
		if o.byShard == nil {
			o.byShard = map[int]*omission{}
		}
		o.byShard[shard] = x
	}
	x.blocks[block] = true
	x.minT, x.maxT = min(x.minT, minT), max(x.maxT, maxT)
}

// ObjectOmission describes the samples of a shard that could not be read from the object store.
type ObjectOmission struct {
	Shard      int
	MinT, MaxT int64  // milliseconds
	Cause      string // the first error
}

// AddObject records samples that could not be read from the object store.
func (o *Omissions) AddObject(x ObjectOmission) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if had, ok := o.objects[x.Shard]; ok {
		x = ObjectOmission{x.Shard, min(had.MinT, x.MinT), max(had.MaxT, x.MaxT), had.Cause}
	} else if o.objects == nil {
		o.objects = map[int]ObjectOmission{}
	}
	o.objects[x.Shard] = x
}

// Objects returns what AddObject has recorded, merged and sorted by shard. It accepts a nil receiver.
func (o *Omissions) Objects() []ObjectOmission {
	if o == nil {
		return nil
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	return slices.SortedFunc(maps.Values(o.objects), func(a, b ObjectOmission) int { return a.Shard - b.Shard })
}

// SetOutage records that the object store is unavailable, so that the read does not wait for it again.
// It does nothing on a nil receiver.
func (o *Omissions) SetOutage(err error) {
	if o != nil {
		o.mu.Lock()
		defer o.mu.Unlock()
		o.outage = err
	}
}

// Outage returns the error that was passed to SetOutage, or nil.
func (o *Omissions) Outage() error {
	if o == nil {
		return nil
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.outage
}

// Omitted describes the data that was skipped by reads with a context from AllowOmissions, with one
// string per shard and kind of failure.
func Omitted(ctx context.Context) (texts []string) {
	o, _ := OmissionsOf(ctx)
	if o == nil {
		return nil
	}
	for _, x := range o.Objects() {
		texts = append(texts, fmt.Sprintf("shard %d: samples between %s may be missing: %s", x.Shard, Span(x.MinT, x.MaxT), x.Cause))
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	for _, shard := range slices.Sorted(maps.Keys(o.byShard)) {
		x := o.byShard[shard]
		texts = append(texts, fmt.Sprintf("shard %d: samples between %s may be missing: corrupt blocks were skipped (%d)", shard, Span(x.minT, x.maxT), len(x.blocks)))
	}
	return texts
}

// Span formats a time range, given in milliseconds, for use in messages.
func Span(minT, maxT int64) string { return date(minT) + " and " + date(maxT) }

func date(t int64) string { return time.UnixMilli(t).UTC().Format(time.RFC3339) }

// Moment formats a timestamp, given in milliseconds, for use in messages. The result is readable
// and also lets a sender find the timestamp in its own data.
func Moment(t int64) string { return fmt.Sprintf("%s (%d)", date(t), t) }
