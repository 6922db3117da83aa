package standby

import (
	"net/http"
	"net/http/httptest"
	"net/url"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/server/config"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/topology/topologytest"
)

// manualPair is a primary and a standby whose messages and clock the test controls.
type manualPair struct {
	t                *testing.T
	primary, standby *Service
	now              time.Time
}

func newManualPair(t *testing.T) *manualPair {
	p := &manualPair{t: t, now: time.Now()}
	newSide := func(initial *state) *Service {
		s := newPairedService(t)
		s.o.Node = topologytest.Node{OnNow: func() time.Time { return p.now }}
		s.o.Promoted = func(time.Time) {}
		initial.Version = formatVersion
		require.NoError(t, s.update(t.Context(), func(state) state { return *initial }))
		return s
	}
	a, b := pairedStates()
	p.primary = newSide(a)
	p.standby = newSide(b)
	p.exchange(1)
	return p
}

func (p *manualPair) deliver(from report, to *Service) {
	require.NoError(p.t, to.detectRollback(p.t.Context(), &from))
	to.advanceCheckpoint(p.t.Context(), &from)
}

func (p *manualPair) exchange(rounds int) {
	for range rounds {
		p.now = p.now.Add(checkpointInterval)
		p.deliver(p.primary.report(), p.standby)
		p.deliver(p.standby.report(), p.primary)
	}
}

// snapshot returns a function that returns the records of a side to their current values.
func (p *manualPair) snapshot(s *Service) (restore func()) {
	var change model.RecordChange
	for _, r := range s.o.DB.Records(viewPrefix) {
		change.Changes = append(change.Changes, model.Change{Key: r.Key, Value: r.Value})
	}
	return func() {
		require.NoError(p.t, s.o.DB.ChangeRecords(p.t.Context(), &change))
		s.refresh()
	}
}

func TestRolledBackSideExchangesNoData(t *testing.T) {
	for _, role := range []Role{Primary, Standby} {
		t.Run(string(role), func(t *testing.T) {
			p := newManualPair(t)
			side := map[Role]*Service{Primary: p.primary, Standby: p.standby}[role]
			restore := p.snapshot(side)
			p.exchange(3)
			require.NoError(t, p.standby.report().accepts(p.primary.report().identity))

			restore()
			p.exchange(5)
			require.Equal(t, role == Primary, p.primary.report().RolledBack)
			require.Equal(t, role == Standby, p.standby.report().RolledBack)
			require.ErrorIs(t, p.standby.report().accepts(p.primary.report().identity), errRolledBack)
			require.True(t, side.Forwarding().HoldsPeer)
			require.Equal(t, role == Standby, p.primary.Active(), "only its own rollback stops the primary")
		})
	}
}

func TestRolledBackStandbyNeedsForceAndANewPeer(t *testing.T) {
	p := newManualPair(t)
	restore := p.snapshot(p.standby)
	p.exchange(3)
	restore()
	p.exchange(1)
	_, err := p.standby.Promote(t.Context(), false)
	require.ErrorContains(t, err, "earlier state")
	_, err = p.standby.Promote(t.Context(), true)
	require.NoError(t, err)

	require.NoError(t, p.standby.update(t.Context(), func(own state) state {
		return own.afterResponse(identity{ID: "empty", Role: Standby, Dialed: own.ID})
	}))
	require.False(t, p.standby.report().RolledBack)
	require.Zero(t, p.standby.report().Checkpoint)
}

func TestDelaysAreNoRollback(t *testing.T) {
	p := newManualPair(t)
	oldReport := p.primary.report()
	oldView := p.standby.view.Load()
	p.exchange(5)
	p.deliver(oldReport, p.standby)

	p.standby.view.Store(oldView) // as on a node whose replica is behind
	p.exchange(1)

	for range 5 { // The standby cannot record its checkpoint.
		p.now = p.now.Add(checkpointInterval)
		p.deliver(p.standby.report(), p.primary)
	}
	p.exchange(1)
	require.False(t, p.primary.report().RolledBack)
	require.False(t, p.standby.report().RolledBack)
}

func TestSamplesAreSentOnlyAfterComparingCheckpoints(t *testing.T) {
	p := newManualPair(t)
	s := p.primary
	receiver := httptest.NewServer(http.NotFoundHandler())
	defer receiver.Close()
	peer, err := newPeerClient(receiver.URL, config.Standby{}, nil, func() identity { return s.view.Load().identity })
	require.NoError(t, err)
	s.peer = peer
	send := func() error {
		req, err := http.NewRequestWithContext(t.Context(), http.MethodPost, receiver.URL, nil)
		require.NoError(t, err)
		res, err := sampleClient{s}.Do(req)
		if err != nil {
			return err
		}
		return res.Body.Close()
	}
	require.ErrorIs(t, send(), errPeerUnconfirmed)

	restore := p.snapshot(s)
	p.exchange(3)
	s.contact.Store(&contact{peer: p.standby.report()})
	require.NoError(t, send())

	restore()
	require.ErrorIs(t, send(), errRolledBack, "before the rollback is recorded")
	p.exchange(1)
	require.ErrorIs(t, send(), errRolledBack)
}

func TestLagIsUnknownAfterARollback(t *testing.T) {
	for _, role := range []Role{Primary, Standby} {
		t.Run(string(role), func(t *testing.T) {
			p := newManualPair(t)
			p.standby.peer = &peerClient{url: &url.URL{}}
			lag := func() *float64 {
				last := contact{peer: p.primary.report()}
				last.peer.Sent.Until = p.now.UnixMilli()
				p.standby.contact.Store(&last)
				return p.standby.Status().LagSeconds
			}
			restore := p.snapshot(map[Role]*Service{Primary: p.primary, Standby: p.standby}[role])
			p.exchange(3)
			require.NotNil(t, lag())

			restore()
			p.exchange(1)
			require.Nil(t, lag())
		})
	}
}
