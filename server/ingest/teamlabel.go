package ingest

import (
	"bytes"
	"fmt"
	"slices"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/strandline-db/strandline/server/auth"
	"github.com/strandline-db/strandline/server/internal/relabeler"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/scope"
)

var errTeamLabel = fmt.Errorf("%w: the label %s is reserved for the results of a team's rules; drop or rename it, or import as an admin without a scope",
	model.ErrBadLabels, auth.TeamLabel)

// ReserveTeamLabel sets whether series with auth.TeamLabel are rejected, unless an admin without a scope sends them.
// Otherwise, any scraped application could put series in the scope of any team. It is safe for concurrent use.
func (h *Handler) ReserveTeamLabel(reserved bool) { h.teamLabelReserved.Store(reserved) }

// mayHaveTeamLabel reports whether a key contains the name of the label after the last byte of its length, which is
// 0 in an overlong encoding. These bytes are rare, so the search is fast.
func mayHaveTeamLabel(s model.BatchSeries) bool {
	const afterLength, afterOverlong = string(rune(len(auth.TeamLabel))) + auth.TeamLabel, "\x00" + auth.TeamLabel
	return bytes.Contains(s.Key, []byte(afterLength)) || bytes.Contains(s.Key, []byte(afterOverlong))
}

// rejectTeamLabel rejects the series with auth.TeamLabel, unless the client may write them.
func (r *Request) rejectTeamLabel(w *stagedBatch) error {
	if r.client.isOperator || !r.h.teamLabelReserved.Load() || !slices.ContainsFunc(w.Series, mayHaveTeamLabel) {
		return nil
	}
	without := scope.New([]*labels.Matcher{{Type: labels.MatchEqual, Name: auth.TeamLabel}})
	r.teamLabel.policy = relabeler.NewPolicy(nil, labels.EmptyLabels(), without)
	r.teamLabel.policy.Reason = errTeamLabel
	return r.enforce(w, &r.teamLabel)
}
