package rules

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/shard/model"
)

// The leader replaces an isolated node before its lease expires.
func TestReplacedOwnerDoesNotRenewAResolvedAlert(t *testing.T) {
	inCluster(t, "groups: [{name: g, rules: [{alert: Down, expr: up == 0}]}]", func(p *process, c *testCluster) {
		c.assign("g", 0)
		p.until(time.Minute, "ends=0", "continues=0")

		c.nodes[0].isolated.Store(true)
		c.nodes[0].fail()
		p.until(10*time.Minute, "ends=0", "continues=0")
		require.Equal(p.t, []string{"Down continues", "Down ends"}, p.firing())

		c.assign("g", 1)
		p.until(13*time.Minute, "ends=1", "continues=0")
		require.Equal(p.t, []string{"Down continues"}, p.firing())
	})
}

// frozenRecord is the replica of an isolated node, in which one record no longer changes.
type frozenRecord struct {
	Store
	key     string
	records []model.Record
}

func (f frozenRecord) Records(key string) []model.Record {
	if key == f.key {
		return f.records
	}
	return f.Store.Records(key)
}

// The node is isolated and replaced while it waits for the state of the previous owner.
func TestReplacedOwnerDoesNotAnnounceAResolvedAlert(t *testing.T) {
	inCluster(t, "groups: [{name: g, rules: [{alert: Down, expr: up == 0}]}]", func(p *process, c *testCluster) {
		c.assign("g", 2)
		p.until(time.Minute, "a=0")
		p.until(66*time.Second, "a=1")

		n := c.nodes[0]
		o := n.api.m.o
		key := n.api.m.list()[0].spec.checkpointKey()
		o.Store = frozenRecord{o.Store, key, o.Store.Records(key)}
		c.mu.Lock()
		n.delay = 3 * time.Second
		c.mu.Unlock()

		c.assign("g", 0)
		n.isolated.Store(true)
		n.fail()
		c.assign("g", 1)
		p.until(2*time.Minute, "a=1")
		require.Empty(p.t, p.firing())
	})
}

// The previous owner has not delivered the alert, and its next regular resend is not due yet.
func TestAnnouncementFollowsWhenTheOwnerIsExclusive(t *testing.T) {
	inCluster(t, "groups: [{name: g, rules: [{alert: Down, expr: up == 0}]}]", func(p *process, c *testCluster) {
		c.assign("g", 0)
		c.nodes[0].setCut(true)
		p.until(15*time.Second, "a=0")

		c.nodes[1].doubtful.Store(true)
		c.assign("g", 1)
		p.until(30*time.Second, "a=0")
		require.Empty(p.t, p.firing())

		c.nodes[1].doubtful.Store(false)
		p.until(50*time.Second, "a=0")
		require.Equal(p.t, []string{"Down a"}, p.firing())
	})
}

// Alertmanager has never received the alert, so a conditional renewal would not deliver it.
func TestExclusiveOwnerDeliversAnAlertDuringAnOutage(t *testing.T) {
	inCluster(t, "groups: [{name: g, rules: [{alert: Down, expr: up == 0}]}]", func(p *process, c *testCluster) {
		c.assign("g", 0)
		c.nodes[0].setCut(true)
		p.until(time.Minute, "a=0")

		p.unsynced.Store(true)
		c.mu.Lock()
		c.nodes[0].queue = nil
		c.mu.Unlock()
		c.nodes[0].setCut(false)
		require.Empty(p.t, p.firing())

		p.until(3 * time.Minute)
		require.Equal(p.t, []string{"Down a"}, p.firing())
	})
}

// The second owner resolves the alert, and loses the group before it has finished that iteration. Both owners then have
// a state for the same slot.
func TestReturningGroupContinuesAnInterruptedIteration(t *testing.T) {
	const file = "groups: [{name: g, rules: [{alert: Down, expr: up == 0}, {record: targets, expr: count(up)}]}]"
	for name, nextOwner := range map[string]int{"the first owner": 0, "a third node": 2} {
		inCluster(t, file, func(p *process, c *testCluster) {
			c.assign("g", 0)
			p.until(time.Minute, "a=0")
			require.Equal(t, []string{"Down a"}, p.firing(), name)

			c.assign("g", 1)
			p.slow.Store(int64(time.Second))
			for elapsed := time.Minute; len(p.firing()) > 0; elapsed += 100 * time.Millisecond {
				require.Less(t, elapsed, 2*time.Minute, name)
				p.until(elapsed, "a=1")
			}
			p.sent()

			c.assign("g", nextOwner)
			p.until(3*time.Minute, "a=1")
			require.NotContains(t, strings.Join(p.sent(), ","), "firing", name)
		})
	}
}
