package transfer

import "context"

// period is the result of Part.Period.
type period struct{ minT, maxT int64 }

// remaining returns the parts to send, and reports the others to r.Done.
//
// If a completed part overlaps in time with one that is not, it is repeated first. The Filter would otherwise mistake
// its samples for the destination's own, and skip the out-of-order samples between them.
func (r *Run) remaining(ctx context.Context, parts []Part) []Part {
	var pending, completed []Part
	for _, p := range parts {
		if r.State.Has(p.Name) {
			completed = append(completed, p)
		} else {
			pending = append(pending, p)
		}
	}
	var periods map[period]bool
	if r.Filter != nil && len(completed) > 0 {
		periods = periodsOf(ctx, pending)
	}
	var repeated []Part
	for _, p := range completed {
		if overlapsAny(ctx, p, periods) {
			repeated = append(repeated, p)
		} else {
			r.Done(p.Size)
		}
	}
	return append(repeated, pending...)
}

func periodsOf(ctx context.Context, parts []Part) map[period]bool {
	periods := map[period]bool{}
	for _, p := range parts {
		if p.Period != nil {
			minT, maxT := p.Period(ctx)
			periods[period{minT, maxT}] = true
		}
	}
	return periods
}

func overlapsAny(ctx context.Context, p Part, periods map[period]bool) bool {
	if p.Period == nil || len(periods) == 0 {
		return false
	}
	minT, maxT := p.Period(ctx)
	for other := range periods {
		if max(minT, other.minT) <= min(maxT, other.maxT) {
			return true
		}
	}
	return false
}
