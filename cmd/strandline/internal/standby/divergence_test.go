package standby

import (
	"errors"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/cmd/strandline/internal/condition"
	"github.com/strandline-db/strandline/shard/model"
)

const backupTime = int64(1_700_000_000_000)

// orphan returns the report of a side whose peer was replaced.
func orphan(role Role, completeUntil *int64) *report {
	return &report{identity: identity{ID: "orphan", Role: role, Dialed: "lost", Peer: "lost"}, CompleteUntil: completeUntil}
}

func TestRestoredStoreStopsOnlyForNewerData(t *testing.T) {
	newer := orphan(Standby, new(backupTime+1))
	older := orphan(Standby, new(backupTime-61_000))
	healthy := *older
	healthy.ReachesPeer = true
	promoted := orphan(Primary, nil)
	promoted.Term = 2
	promoted.Dialed = "new"
	fresh := *newState("new", Primary)

	for name, c := range map[string]struct {
		own        state
		restoredTo *int64
		other      *report
		role       Role
		kept       bool
	}{
		"newer standby":               {fresh, new(backupTime), newer, Standby, false},
		"standby with a normal lag":   {fresh, new(backupTime), orphan(Standby, new(backupTime-15_000)), Standby, false},
		"unknown time of the backup":  {fresh, new(int64(0)), older, Standby, false},
		"copy next to a working pair": {fresh, new(backupTime), &healthy, Standby, false},
		"older standby":               {fresh, new(backupTime), older, Primary, true},
		"standby without the history": {fresh, new(backupTime), orphan(Standby, new(int64(0))), Primary, true},
		"empty standby":               {fresh, new(backupTime), &report{identity: identity{ID: "empty", Role: Standby}}, Primary, false},
		"no response":                 {fresh, new(backupTime), &report{}, Primary, false},
		"wrong URL without a restore": {fresh, nil, newer, Primary, false},
		"forced promotion":            {fresh.promoted(), new(backupTime), newer, Primary, true},
		"later promotion":             {fresh.promoted(), new(backupTime), promoted, Standby, false},
	} {
		t.Run(name, func(t *testing.T) {
			next := c.own.afterRejectedPairing(c.other, c.restoredTo)
			require.Equal(t, c.role, next.Role)
			require.Equal(t, c.kept, next.Kept)
		})
	}
}

func TestPromotedCopyCannotDemoteThePrimary(t *testing.T) {
	a, _ := pairedStates()
	promotedCopy := identity{ID: "copy", Role: Primary, Term: 7, Rejected: a.ID, Kept: true}
	require.Equal(t, *a, a.afterMessage(promotedCopy))
}

func TestBothSidesReportTheSameRemedy(t *testing.T) {
	problemOf := func(own, other identity, ownName, otherName string) string {
		v := &view{state: state{identity: own}, role: own.Role}
		text := divergenceProblem(v, &contact{peer: report{identity: other}})
		return strings.NewReplacer("this side", ownName, "the other side", otherName).Replace(text)
	}

	for _, c := range []struct {
		restored, original Role
		kept               bool
		remedy             string
	}{
		{Standby, Standby, false, "neither side accepts writes; run `strandline promote` on ORIGINAL"},
		{Demoted, Standby, false, "neither side accepts writes; run `strandline promote` on ORIGINAL"},
		{Standby, Standby, true, "neither side accepts writes; run `strandline promote --force` on RESTORED"},
		{Primary, Standby, false, "run `strandline promote` on ORIGINAL"},
		{Primary, Standby, true, "restart ORIGINAL with an empty data directory"},
		{Standby, Primary, false, "restart RESTORED with an empty data directory"},
		{Primary, Primary, true, "both sides accept writes"},
	} {
		original := identity{ID: "original", Role: c.original, Peer: "snapshot"}
		for _, restored := range []identity{
			{ID: "backup", Role: c.restored, Kept: c.kept, Rejected: original.ID},
			{ID: "snapshot", Role: c.restored, Kept: c.kept, Peer: original.ID, RolledBack: true},
		} {
			text := problemOf(restored, original, "RESTORED", "ORIGINAL")
			require.Contains(t, text, c.remedy)
			require.Equal(t, text, problemOf(original, restored, "ORIGINAL", "RESTORED"))
		}
	}
}

func TestRestoredSideDoesNotRecommendAnUnsuitablePromotion(t *testing.T) {
	v := &view{state: state{identity: identity{ID: "new", Role: Standby, Rejected: "orphan"}}, role: Standby}
	last := &contact{peer: *orphan(Standby, nil)}
	last.peer.ReachesPeer = true
	require.Contains(t, divergenceProblem(v, last), "if this side is a copy")
	require.NotContains(t, divergenceProblem(v, last), "promote")

	last.failures = unreachableAfter
	require.Contains(t, divergenceProblem(v, last), "permanently lost, run `strandline promote --force` on this side")
}

func TestStandbyPagesWhileNeitherSideIsThePrimary(t *testing.T) {
	s := newManualPair(t).standby
	s.peer = &peerClient{url: &url.URL{}}
	own := s.view.Load()
	for other, want := range map[identity]*condition.Condition{
		{ID: "new", Role: Standby, Rejected: own.ID}:                              condition.PrimaryUnreachable,
		{ID: "new", Role: Primary, Rejected: own.ID, Kept: true}:                  condition.StandbyStopped,
		{ID: own.Peer, Role: Demoted, Peer: own.ID, RolledBack: true}:             condition.PrimaryUnreachable,
		{ID: own.Peer, Role: Primary, Peer: own.ID, RolledBack: true, Kept: true}: condition.StandbyStopped,
	} {
		s.contact.Store(&contact{at: time.Now(), peer: report{identity: other}})
		require.Len(t, s.Problems(), 1)
		require.Equal(t, want, s.Problems()[0].Condition(), "%+v", other)
	}
}

func TestRestoredStoreRejectsWritesBeforeItRecordsItsRole(t *testing.T) {
	s := newPairedService(t)
	restored, err := restoredTable.Put(restoredKey, backupTime)
	require.NoError(t, err)
	require.NoError(t, s.o.DB.ChangeRecords(t.Context(), &model.RecordChange{Changes: []model.Change{restored, {Key: stateKey, Delete: true}}}))
	s.peer = &peerClient{url: &url.URL{}}

	restart := func(started time.Time, last *contact) {
		s.started = started
		s.view.Store(nil)
		s.contact.Store(last)
		s.refresh()
	}
	restart(time.Now().Add(time.Hour), &contact{})
	require.ErrorIs(t, s.CheckWrite(), ErrStarting)

	restart(time.Now().Add(-startPatience), &contact{})
	require.NoError(t, s.CheckWrite(), "the standby is unreachable")

	s.contact.Store(&contact{at: time.Now(), peer: *orphan(Standby, new(backupTime)), err: errors.New("no quorum")})
	s.refresh()
	require.ErrorIs(t, s.CheckWrite(), errDiverged)
	require.False(t, s.Active())
}
