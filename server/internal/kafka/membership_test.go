package kafka

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kfake"
)

func TestSharedGroupIsReported(t *testing.T) {
	const problem = "its own kafka-group"
	b := newBroker(t, kfake.SeedTopics(3, "metrics", "other"))
	start := func(installation, topic string) *node {
		n := b.newNode("kafka-topics", topic+"=prometheus")
		n.o.Identify = func(context.Context) (string, string, error) { return installation, "strandline", nil }
		return n.start()
	}
	production := start("production", "metrics")
	start("production", "metrics")
	start("unrelated", "other")
	b.newNode("kafka-topics", "metrics=prometheus").start() // an older node
	eventually(t, "four members", func() bool {
		g := b.GroupInfo("strandline")
		return g != nil && len(g.Members) == 4 && g.NumAssigned() == 6
	})
	production.awaitMetric(production.metrics.up, 1)
	production.checkMembers(t.Context())
	require.NotContains(t, production.logged(), problem)

	staging := start("staging", "metrics")
	production.awaitProblem(problem)
	staging.awaitProblem(problem)
	staging.stop()
	eventually(t, "the resolution", func() bool { return !strings.Contains(fmt.Sprint(production.Problems()), problem) })
}
