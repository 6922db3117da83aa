package standby

import (
	"context"
	"fmt"
	"math"

	"github.com/strandline-db/strandline/engine"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/recordtable"
)

var lostTable = recordtable.JSON[[]model.TimeRange](engine.LostRecordPrefix)

// losses are the periods in which a recovery has discarded samples of this side, and that the peer has not recorded yet.
type losses struct {
	periods []model.TimeRange
	removal model.RecordChange // of their records
}

func (s *Service) loadLosses() (l losses) {
	for _, r := range lostTable.List(s.o.DB) {
		periods := r.Value
		if r.Err != nil {
			periods = []model.TimeRange{{MinT: 0, MaxT: s.o.Node.Now().UnixMilli()}}
		}
		l.periods = append(l.periods, periods...)
		l.removal.Changes = append(l.removal.Changes, model.Change{Key: r.Key, Delete: true})
	}
	return l
}

// sendLosses turns the losses of this side into gaps in the cursors of the peer, which can send these periods again.
func (l *leader) sendLosses(ctx context.Context) error {
	lost := l.loadLosses()
	if len(lost.periods) == 0 {
		return nil
	}

	if _, err := l.peer.send(ctx, &message{From: l.report(), Lost: lost.periods}); err != nil {
		return fmt.Errorf("send the periods of lost samples: %w", err)
	}
	return l.o.DB.ChangeRecords(ctx, &lost.removal)
}

// gapProblems describes the samples that only one side has, apart from its backlog.
func (s *Service) gapProblems(v *view, last *contact) (problems []string) {
	if s.peer == nil || v.Peer == "" {
		return nil
	}
	sent := last.peer.Sent
	if !v.isPairedWith(last.peer.identity) {
		sent = v.received
	}
	const cause = ", because it has rejected them or lost them in a recovery; correct any cause that "
	if sent.HasGaps {
		problems = append(problems, "this side lacks samples"+between(sent.Gaps)+cause+
			"the other side has logged, and run `strandline resend standby-peer` there")
	}
	if gaps := s.progress(v).Gaps; len(gaps) > 0 {
		problems = append(problems, "the other side lacks samples"+between(gaps)+cause+"this side has logged, and run `strandline resend standby-peer`")
	}
	if lost := s.loadLosses().periods; len(lost) > 0 {
		problems = append(problems, "this side has lost samples"+between(lost)+
			" in a recovery; when the other side is reachable, run `strandline resend standby-peer` there")
	}
	return problems
}

// between returns a phrase such as " between START and END" that covers some periods, or "" if there are none.
func between(periods []model.TimeRange) string {
	if len(periods) == 0 {
		return ""
	}
	all := model.TimeRange{MinT: math.MaxInt64, MaxT: math.MinInt64}
	for _, r := range periods {
		all.MinT = min(all.MinT, r.MinT)
		all.MaxT = max(all.MaxT, r.MaxT)
	}
	return " between " + model.Span(all.MinT, all.MaxT)
}
