package assign

import (
	"context"
	"net/http"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestMemberOfPreviousRelease(t *testing.T) {
	simulate(t, func(t *testing.T, n *network) {
		before := n.allGrants()
		n.locked(func() { n.released["n3"] = true })
		n.after(time.Minute, "10 10 10")
		require.Equal(t, before, n.allGrants(), "after a rollback")
		require.Less(t, n.largestMessage(func() {}), smallMessage)
		n.offerTargets(0, 999)
		require.Greater(t, n.largestMessage(func() { n.offerTargets(0, 1000) }), 1000)
		require.NotZero(t, n.work("n1").Grant(998)+n.work("n2").Grant(998)+n.work("n3").Grant(998))

		n.work("n3").Offer(nil)
		n.after(time.Second, "15 15 0")

		n.offerTargets(0, 1000)
		n.locked(func() { n.released["n3"] = false })
		time.Sleep(5 * time.Second)
		require.Less(t, n.largestMessage(func() { n.offerTargets(0, 1001) }), smallMessage, "after an upgrade")
		require.Equal(t, 1, n.owners(1001))
	})
}

// fixedResponse is a Cluster whose nodes return the same body for each request.
type fixedResponse struct {
	Cluster
	body string
}

func (f fixedResponse) AskNode(context.Context, string, string, string) (int, []byte, error) {
	return http.StatusOK, []byte(f.body), nil
}

func TestReportOfPreviousRelease(t *testing.T) {
	const body = `{"Token": 1, "Revision": 2, "Leaving": true, "Unhealthy": true, "Time": 3, "LeaseAge": 4, "Shares": [
		{"Offers": {"7": 1}, "Running": {"7": 2.5}, "Sources": {"9": {"Units": [7], "Incomplete": true}}}, {"Offers": {}, "Running": {}}]}`
	r, err := requestFullReport(t.Context(), fixedResponse{body: body}, "n2", 0)
	require.NoError(t, err)
	require.Equal(t, nodeState{Token: 1, Time: 3, LeaseAge: 4}, r.nodeState, "an unhealthy node is not leaving")
	p := &peer{}
	p.receive(response{report: r}, noKnownList)
	want := newShare(map[uint64]uint64{7: 1}, 0, map[uint64]float64{7: 2.5}, map[uint64]Source{9: {Units: []uint64{7}, Incomplete: true}})
	require.Equal(t, [kinds]share{Targets: want}, p.shares)
	require.EqualValues(t, 2, p.fullRevision)
}

func TestLeaderOfPreviousRelease(t *testing.T) {
	n := &network{members: map[string]*Member{}}
	n.members["n1"] = New(Options{Cluster: endpoint{n, "n1"}})
	w := n.work("n1")
	w.Offer(map[uint64]uint64{7: 1})
	r, err := callFullReport.OnNode(t.Context(), endpoint{n, "n1"}, "n1", 0)
	require.NoError(t, err)
	require.Equal(t, map[uint64]uint64{7: 1}, r.Shares[Targets].Offers)

	n.members["n1"].apply(grant{Token: r.Token, Start: [kinds]map[uint64]uint64{Targets: {7: 1}}})
	w.SetCosts(map[uint64]float64{7: 2.5})
	r = n.members["n1"].fullReport(r.Revision)
	require.Equal(t, map[uint64]float64{7: 2.5}, r.Shares[Targets].Running)
	require.Nil(t, n.members["n1"].fullReport(r.Revision).Shares)
}
