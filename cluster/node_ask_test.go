package cluster

import (
	"context"
	"errors"
	"fmt"
	"testing"

	"github.com/strandline-db/strandline/cluster/internal/wire"
	"github.com/strandline-db/strandline/shard/model"
)

// TestAsk: a node asks the metadata's leader, wherever that is, and tells it for which request.
func TestAsk(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		c := newTrio(t, Options{})
		for name, m := range c.nodes {
			m.node.Answer(func(ctx context.Context, path, query string) (int, []byte) {
				return 404, []byte(name + path + query + model.RequestOf(ctx))
			})
		}
		for name, m := range c.nodes {
			c.await("an answer at "+name, func() error {
				status, body, err := m.node.AskMetadataLeader(context.WithValue(t.Context(), model.RequestKey{}, " of "+name), "/p", "a=b")
				if err != nil {
					return err
				}
				leader := c.nodes[string(body[:2])]
				if status != 404 || string(body[2:]) != "/pa=b of "+name || leader == nil || !leader.node.LeadsMetadata() {
					return fmt.Errorf("%d %s", status, body)
				}
				return nil
			})
		}
	})
}

// TestAskAcrossFailover: one question outlives the leader that would have answered it.
func TestAskAcrossFailover(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		c := newTrio(t, Options{})
		leader, asker := "", ""
		c.await("a leader that all know", func() error {
			for name, m := range c.nodes {
				if m.node.Ready() != nil {
					return errors.New("not yet")
				}
				m.node.Answer(func(context.Context, string, string) (int, []byte) { return 200, []byte(name) })
				if m.node.LeadsMetadata() {
					leader = name
				} else {
					asker = name
				}
			}
			if leader == "" {
				return errors.New("none")
			}
			return nil
		})
		c.stop(leader)
		if _, body, err := c.nodes[asker].node.AskMetadataLeader(t.Context(), "/p", ""); err != nil || string(body) == leader {
			t.Errorf("got %s %v", body, err)
		}
	})
}

func TestAskNode(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		c := newTrio(t, Options{})
		for name, m := range c.nodes {
			m.node.Answer(func(_ context.Context, path, query string) (int, []byte) { return 200, []byte(name + path + query) })
		}
		n1 := c.nodes["n1"].node
		for name := range c.nodes {
			c.await("a response from "+name, func() error {
				_, body, err := n1.AskNode(t.Context(), name, "/p", "q")
				if err == nil && string(body) != name+"/pq" {
					t.Errorf("%s responded with %s", name, body)
				}
				return err
			})
		}
		c.join("n4", "n1") // it has no shards
		c.await("n4 in the map of n1", func() error {
			if got := fmt.Sprint(n1.Members()); got != "map[n1:false n2:false n3:false n4:true]" {
				return fmt.Errorf("the members are %s", got)
			}
			return nil
		})
		c.stop("n3")
		if _, _, err := n1.AskNode(t.Context(), "n3", "/p", ""); err == nil {
			t.Error("a node that is down has responded")
		}
	})
}

func FuzzAnswer(f *testing.F) {
	f.Add(wire.PutBytes(wire.PutUvarints(nil, 200), "{}"))
	f.Fuzz(func(t *testing.T, b []byte) {
		if status, _, err := parseAnswer(b); err == nil && (status < 100 || status > 599) {
			t.Fatalf("status %d", status)
		}
	})
}
