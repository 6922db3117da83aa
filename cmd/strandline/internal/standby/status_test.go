package standby

import (
	"context"
	"net/url"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/cluster"
	"github.com/strandline-db/strandline/cmd/strandline/internal/condition"
	"github.com/strandline-db/strandline/server/config"
)

func TestOnlyRepeatedFailuresMakeThePrimaryUnreachable(t *testing.T) {
	s := newPairedService(t)
	require.NoError(t, s.update(t.Context(), func(own state) state {
		own.Role = Standby
		return own
	}))
	own := s.view.Load().identity
	peer, err := newPeerClient("http://primary.invalid", config.Standby{}, nil, func() identity { return own })
	require.NoError(t, err)
	s.peer = peer
	s.contact.Store(&contact{at: time.Now(), peer: report{identity: identity{ID: "peer", Role: Primary, Peer: own.ID}}})

	expired, cancel := context.WithTimeout(t.Context(), 0) // Each request fails before it connects.
	defer cancel()
	for range unreachableAfter {
		require.Empty(t, s.Problems())
		s.poll(expired)
		require.Len(t, s.Status().Problems, 1)
	}
	require.Len(t, s.Problems(), 1)
	require.Contains(t, s.Problems()[0].Text(), "the primary is unreachable")
	require.Equal(t, condition.PrimaryUnreachable, s.Problems()[0].Condition())
}

func TestEmptyPrimaryCountsAsUnreachable(t *testing.T) {
	p := newManualPair(t)
	s := p.standby
	s.peer = &peerClient{url: &url.URL{}}
	s.contact.Store(&contact{at: time.Now(), peer: report{identity: identity{Version: formatVersion, ID: "empty", Role: Primary}}})
	require.Len(t, s.Problems(), 1)
	require.Contains(t, s.Problems()[0].Text(), "the data of another primary")
	require.Equal(t, condition.PrimaryUnreachable, s.Problems()[0].Condition())
}

func TestStatusShowsTheRoleOfAPeerThatCannotPair(t *testing.T) {
	s := newPairedService(t)
	s.peer = &peerClient{url: &url.URL{}}
	s.contact.Store(&contact{peer: report{identity: identity{Role: Primary}}, err: errReplacesPeer})
	require.Equal(t, Primary, s.Status().PeerRole)
}

func TestOnlyRepeatedFailuresOfSynchronizationAreReported(t *testing.T) {
	l := newLeader(newPairedService(t))
	for range 2 {
		for range reportedFailures {
			require.Empty(t, l.Problems())
			l.recordOutcome(errWrongRole)
		}
		require.Len(t, l.Problems(), 1)
		require.Equal(t, condition.StandbyStopped, l.Problems()[0].Condition())
		l.recordOutcome(nil)
	}
}

func TestMissingSamplesHaveTheirOwnCondition(t *testing.T) {
	p := newManualPair(t)
	s := p.standby
	s.peer = &peerClient{url: &url.URL{}}
	s.SetSettings(map[string]cluster.Setting{"max-series": {Digest: "1"}})
	p.primary.SetSettings(map[string]cluster.Setting{"max-series": {Digest: "2"}})
	peer := p.primary.report()
	peer.Sent.HasGaps = true
	s.contact.Store(&contact{peer: peer, settings: *p.primary.settings.Load()})
	problems := s.Problems()
	require.Len(t, problems, 2)
	require.Equal(t, condition.StandbyIncomplete, problems[0].Condition())
	require.Equal(t, condition.StandbyDiffers, problems[1].Condition())
}

func TestDiscardedChangeStaysInTheStatusAfterItsAlert(t *testing.T) {
	p := newManualPair(t)
	s := p.primary
	require.NoError(t, s.update(t.Context(), func(own state) state {
		own.Discarded = "a dashboard"
		own.DiscardedAt = p.now.UnixMilli()
		return own
	}))
	p.now = p.now.Add(20 * time.Minute)
	require.Len(t, s.Problems(), 1)
	require.Equal(t, condition.StandbyDiffers, s.Problems()[0].Condition())
	p.now = p.now.Add(20 * time.Minute)
	require.Empty(t, s.Problems())
	require.Len(t, s.Status().Problems, 1)
}
