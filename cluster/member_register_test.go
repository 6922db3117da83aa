package cluster

import (
	"encoding/json"
	"slices"
	"sync"
	"testing"

	"github.com/strandline-db/strandline/cluster/internal/wire"
	"github.com/strandline-db/strandline/cluster/placement"
	"github.com/strandline-db/strandline/cluster/rpc"
)

// serveWithoutZones replaces a node by a stub that responds to hellos as a version without zones does.
func (c *fleet) serveWithoutZones(name string) (stop func()) {
	id := c.nodes[name].node.identity
	c.stop(name)
	ln, err := memHost{c.net, c.peers[name]}.Listen(c.peers[name])
	if err != nil {
		c.t.Fatal(err)
	}
	var wg sync.WaitGroup
	wg.Go(func() {
		for conn, err := ln.Accept(); err == nil; conn, err = ln.Accept() {
			wg.Go(func() {
				w := rpc.NewWire(conn, &rpc.Buffers{})
				defer w.Close()
				if _, err := id.readGreeting(conn); err != nil {
					return
				}
				wg.Go(func() { _ = w.Write() })
				_ = w.Read(func(m *rpc.Message) {
					if respond := w.Responder(c.ctx, m); m.Kind == rpc.KindHello {
						respond(json.Marshal(helloAnswer{self: id.get()}))
					} else {
						respond(nil, rpc.ErrDown)
					}
				})
			})
		}
	})
	return sync.OnceFunc(func() {
		_ = ln.Close()
		c.net.isolate(c.peers[name], true)
		wg.Wait()
		c.net.isolate(c.peers[name], false)
	})
}

func TestRolledBackNodeLosesItsZone(t *testing.T) {
	withFleet(t, "aaabc", Options{}, func(t *testing.T, c *fleet) {
		threeVoters := func(*placement.Map) bool { return c.voterZones() == "abc" }
		c.awaitMap("three voters", threeVoters)
		voters := c.first().leaders.Voters(wire.MetaGroup)
		name := c.names()[slices.IndexFunc(c.names(), func(name string) bool { return !slices.Contains(voters, name) })]

		stop := c.serveWithoutZones(name)
		defer stop()
		m := c.awaitMap("five voters", func(m *placement.Map) bool { return m.Voters() == 5 })
		if m.Zone(name) != "" {
			t.Errorf("%s is in zone %q", name, m.Zone(name))
		}

		stop()
		c.start(name)
		c.awaitMap("the zone", func(m *placement.Map) bool { return m.Zone(name) == "a" })
		c.awaitMap("three voters", threeVoters)
	})
}
