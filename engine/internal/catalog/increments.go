package catalog

import "github.com/strandline-db/strandline/engine/internal/bucket"

// noBase is the position of a base that is not in the listing.
const noBase = -1

// basePositions returns, for each Meta of a listing, the position of the full Meta that a restore of it needs. That is
// its own position unless it is an increment.
func basePositions(metas Listing) []int {
	full := map[string]int{} // by the ID of their increments
	for i, o := range metas {
		if !o.IsIncrement() {
			full[bucket.IncrementID(o.Key)] = i
		}
	}
	positions := make([]int, len(metas))
	for i, o := range metas {
		base, listed := full[o.ID]
		switch {
		case !o.IsIncrement():
			positions[i] = i
		case listed:
			positions[i] = base
		default:
			positions[i] = noBase
		}
	}
	return positions
}

// NewestMetas returns the newest Meta, followed by its base if it is an increment. It returns nil if either is missing.
func (l Listing) NewestMetas() Listing {
	metas := l.Of(bucket.KindMeta)
	if len(metas) == 0 {
		return nil
	}
	newest := len(metas) - 1
	switch base := basePositions(metas)[newest]; base {
	case noBase:
		return nil
	case newest:
		return Listing{metas[newest]}
	default:
		return Listing{metas[newest], metas[base]}
	}
}

// IncrementsWithoutBase returns the increments whose base is lost. It omits those before the first usable Meta, which
// an interrupted garbage collection can leave.
func (l Listing) IncrementsWithoutBase() (lost Listing) {
	metas := l.Of(bucket.KindMeta)
	usable := false
	for i, base := range basePositions(metas) {
		if base != noBase {
			usable = true
		} else if usable {
			lost = append(lost, metas[i])
		}
	}
	return lost
}
