package auth

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/server/webhook/hooktest"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/wal/clock"
)

var (
	annToken   = Token{Name: "ann", Hash: summed("ann"), Role: Read}
	bobToken   = Token{Name: "bob", Hash: summed("bob"), Role: Read}
	withAnn    = &Options{Tokens: []Token{annToken, bobToken}}
	withoutAnn = &Options{Tokens: []Token{bobToken}}
)

// startNode starts or restarts a node with a name.
func startNode(t *testing.T, store Store, name string, o *Options) *node {
	n := &node{clk: clock.NewManual(noon)}
	n.Sessions = NewSessions(store, name, n.clk)
	t.Cleanup(n.Close)
	require.NoError(t, n.reload(t, o))
	return n
}

// reload applies a configuration, and returns the error of storing its credentials.
func (n *node) reload(t *testing.T, o *Options) error {
	n.a = made(t, o)
	n.UpdateCredentials(func() *Authenticator { return n.a })
	return n.storeCredentials(t.Context())
}

// The clock stands still, so each new session begins in the same second as the removal before it.
func TestRestoredCredentialDoesNotRestoreSessions(t *testing.T) {
	revoked := annToken
	revoked.Revoked = true
	store := hooktest.NewStore()
	n := startNode(t, store, "", withAnn)
	bob := n.in(t, "Bearer bob")

	reload := func(o *Options) { require.NoError(t, n.reload(t, o)) }
	restart := func(o *Options) { n = startNode(t, store, "", o) }
	for _, removed := range []*Options{withoutAnn, {Tokens: []Token{revoked, bobToken}}} {
		for _, remove := range []func(*Options){reload, restart} {
			for _, restore := range []func(*Options){reload, restart} {
				ann := n.in(t, "Bearer ann")
				reload(withAnn)
				restart(withAnn)
				require.Equal(t, "ann read", n.who(t, ann), "without a removal")

				remove(removed)
				restore(withAnn)
				require.Empty(t, n.who(t, ann))
				require.Empty(t, startNode(t, store, "n1", withAnn).who(t, ann), "after the server has become a cluster")
				require.Equal(t, "bob read", n.who(t, bob))
			}
		}
	}
}

func TestRemovalInCluster(t *testing.T) {
	store := hooktest.NewStore()
	n1 := startNode(t, store, "n1", withAnn)
	n2 := startNode(t, store, "n2", withAnn)
	ann := n1.in(t, "Bearer ann")

	startNode(t, store, "outdated", withoutAnn)
	require.NoError(t, n2.reload(t, withoutAnn))
	require.NoError(t, n2.reload(t, withAnn))
	require.Equal(t, "ann read", n1.who(t, ann), "one node has removed the token, and another has never had it")
	require.Empty(t, n2.who(t, ann))

	n1.clk.Advance(time.Hour)
	require.NoError(t, n1.reload(t, withoutAnn))
	require.NoError(t, n1.reload(t, withAnn))
	joined := startNode(t, store, "joined", withAnn)
	again := n2.in(t, "Bearer ann") // on a node whose clock is behind
	for _, n := range []*node{n1, n2, joined} {
		require.Empty(t, n.who(t, ann))
		require.Equal(t, "ann read", n.who(t, again))
	}
}

func TestRemovalWithoutQuorum(t *testing.T) {
	store := hooktest.NewStore()
	n := startNode(t, store, "n1", withAnn)
	ann := n.in(t, "Bearer ann")
	signingIn, err := n.a.Identify("Bearer ann")
	require.NoError(t, err)

	store.Fail(func(*model.RecordChange) error { return model.ErrUnavailable })
	require.ErrorIs(t, n.reload(t, withoutAnn), model.ErrUnavailable)
	_, err = n.Open(t.Context(), signingIn)
	require.ErrorIs(t, err, ErrDenied, "a sign-in that overlaps the removal")
	require.ErrorIs(t, n.reload(t, withAnn), model.ErrUnavailable)
	require.Empty(t, n.who(t, ann))
	again := n.in(t, "Bearer ann")

	store.Fail(func(*model.RecordChange) error { return nil })
	require.NoError(t, n.storeCredentials(t.Context()))
	n = startNode(t, store, "n1", withAnn)
	require.Empty(t, n.who(t, ann))
	require.Equal(t, "ann read", n.who(t, again))

	n.clk.Advance(SessionLife)
	require.NoError(t, n.storeCredentials(t.Context()))
	require.Empty(t, credentialTable.Get(store, credentialRecords+"n1").Value.Removed, "after the sessions have expired")
}

func TestUserID(t *testing.T) {
	idOf := func(password, header string) string {
		a := made(t, &Options{
			Users:  []User{{Name: "ann", Hash: hashed(t, password), Role: Read}},
			Tokens: []Token{annToken, {Name: "ann", Hash: summed("other"), Role: Read}},
		})
		id, err := a.Identify(header)
		require.NoError(t, err)
		return a.UserID(id)
	}

	user := idOf("old", basicOf("ann", "old"))
	require.Equal(t, user, idOf("new", basicOf("ann", "new")))
	require.Len(t, map[string]bool{user: true, idOf("", "Bearer ann"): true, idOf("", "Bearer other"): true}, 3)
}
