package client

import (
	"cmp"
	"slices"

	"github.com/cespare/xxhash/v2"
)

// maxHistory is the number of steps that a subscription keeps up to date. It equals the server's limit
// for a backfill.
const maxHistory = 11_000

// digest identifies the values of a step, regardless of the order of its series.
type digest uint64

const (
	undelivered digest = iota
	failedStep
	emptyStep // the initial value for add
)

// add includes the value of a series, in the JSON encoding that frames and the HTTP API share.
func (d *digest) add(s series, raw []byte) { *d += digest((s.hash | 1) * xxhash.Sum64(raw)) }

// version is the latest version of a step that was queued for the caller.
type version struct {
	t      int64 // Unix milliseconds
	rev    uint32
	digest digest
}

// history has the newest steps of a subscription, in order of time.
type history []version

// at returns the version of a step, and adds it if it is unknown. It is valid until the next call.
func (h *history) at(t int64) *version {
	if len(*h) > maxHistory {
		*h = (*h)[1:]
	}
	i, found := slices.BinarySearchFunc(*h, t, func(v version, t int64) int { return cmp.Compare(v.t, t) })
	if !found {
		*h = slices.Insert(*h, i, version{t: t})
	}
	return &(*h)[i]
}
