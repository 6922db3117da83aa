package assign

import (
	"context"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestConcurrentConfirmationsShareARequest(t *testing.T) {
	simulate(t, func(t *testing.T, n *network) {
		grants := n.grants("n2")
		var wg sync.WaitGroup
		ctx, cancel := context.WithCancel(t.Context())
		wg.Go(func() {
			_, err := n.work("n2").Confirm(ctx, 0, grants[0])
			assert.ErrorIs(t, err, context.Canceled)
		})
		synctest.Wait()
		for id := range uint64(testUnits) {
			wg.Go(func() {
				confirmed, err := n.work("n2").Confirm(t.Context(), id, grants[id])
				assert.NoError(t, err)
				assert.Equal(t, grants[id] != 0, confirmed)
			})
		}
		synctest.Wait()
		cancel() // the first caller must not cancel the others
		wg.Wait()
		require.Equal(t, 1, n.leaderRequests)
	})
}

// slowLeader responds after a second with the owner at the time of the request.
type slowLeader struct{ owners chan string }

func (l slowLeader) AskMetadataLeader(context.Context, string, string) (int, []byte, error) {
	owner := <-l.owners
	time.Sleep(time.Second)
	return 200, []byte("[" + owner + "]"), nil
}

func TestQueryDoesNotJoinARequestInFlight(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		leader := slowLeader{make(chan string)}
		c := &ownerClient{leader: leader}
		var wg sync.WaitGroup
		for response, want := range map[string]string{`"n1"`: "n1", `"n2"`: "n2", "null": "", "": ""} {
			wg.Go(func() {
				owner, err := c.owner(t.Context(), ownerQuery{})
				assert.Equal(t, want, owner)
				assert.Equal(t, want == "", err != nil)
			})
			leader.owners <- response
		}
		wg.Wait()
	})
}
