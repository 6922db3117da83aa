package transfer

import (
	"bytes"
	"context"
	"errors"
	"math"

	"github.com/prometheus/prometheus/model/value"

	"github.com/strandline-db/strandline/shard/model"
)

// ErrDamaged means that some of a part's data is unreadable. The rest of it was emitted.
var ErrDamaged = errors.New("cannot read")

// ErrIncomplete means that a source did not deliver everything that it reports to have. What it
// delivered was emitted.
var ErrIncomplete = errors.New("incomplete import")

// IsPartial reports whether err describes missing data that does not prevent reading other parts.
func IsPartial(err error) bool { return errors.Is(err, ErrDamaged) || errors.Is(err, ErrIncomplete) }

// Part is a piece of the past.
type Part struct {
	// Name is the same for the same samples in another run, and has no line break.
	Name string
	// Size is in a unit of the source's own. What Read gives to done adds up to about that.
	Size int64
	// Read emits the samples in batches that are valid until emit returns. An error for which
	// IsPartial is true describes what was skipped.
	Read func(ctx context.Context, emit func(*model.Batch) error, done func(n int64)) error
	// Period returns the inclusive time range of the samples in milliseconds. It is called only when a run resumes.
	// It may be nil if no other part has samples of the same series in that range.
	Period func(ctx context.Context) (minT, maxT int64)
}

// Run sends parts.
type Run struct {
	Sender *Sender
	Filter Filter            // nil: none
	State  *State            // remembers which parts are done
	Strict bool              // damage ends the run
	Damage func(error)       // is told of damage, unless that ends the run
	Done   func(units int64) // is told of progress, from one goroutine
}

// Do sends the parts that are not done, and clears the state after the last. A part is done only if
// it was read and stored completely, so that a resumed run cannot hide an earlier loss.
func (r *Run) Do(ctx context.Context, parts []Part) error {
	for _, p := range r.remaining(ctx, parts) {
		var w Witness
		whole, left, rejected := true, p.Size, r.Sender.rejections()
		emit, flush := r.sink(ctx, &w)
		err := p.Read(ctx, emit, func(n int64) {
			n = min(n, left)
			left -= n
			r.Done(n)
		})
		if IsPartial(err) && !r.Strict {
			r.Damage(err)
			whole, err = false, nil
		}
		if err != nil {
			return err
		}
		if err := flush(); err != nil {
			return err
		}
		r.Done(left)
		if whole && r.Sender.rejections() == rejected {
			if err := r.State.Add(p.Name, w); err != nil {
				return err
			}
		}
	}
	return r.State.Forget()
}

// Witness is a sample that tells whether a server still has what was sent to it.
type Witness struct {
	Key []byte // of the series; empty: there was no sample
	T   int64  // milliseconds
}

// see records the last float or downsampled half hour of a batch, if a query would return it.
func (w *Witness) see(b *model.Batch) {
	if len(b.Series) == 0 {
		return
	}
	x := &b.Series[len(b.Series)-1]
	last := model.Summary{T: b.T[x.From:x.To], V: b.V[x.From:x.To]}
	if len(last.T) == 0 && x.EFrom < x.ETo {
		last = b.Exemplars[x.ETo-1].Summary()
	}
	if k := len(last.T) - 1; k >= 0 && math.Float64bits(last.V[k]) != value.StaleNaN && !bytes.Contains(x.Key, []byte("__replica__")) {
		w.Key = append(w.Key[:0], x.Key...)
		w.T = last.T[k]
	}
}
