package ingest

import (
	"time"

	"github.com/prometheus/prometheus/model/relabel"

	"github.com/strandline-db/strandline/server/internal/relabeler"
)

// RelabelKeys returns a function that appends a key of model.AppendKey to dst after relabeling it, or nothing if the
// series is dropped. Its last argument is the current time. It caches the results like a Handler, in at most cacheBytes, and is
// safe for concurrent use. The rules must be validated, and must not be changed afterwards.
//
// Server only.
func RelabelKeys(rules []*relabel.Config, cacheBytes int64) func(dst, key []byte, now time.Time) []byte {
	return relabeler.NewKeys(rules, cacheBytes).Append
}
