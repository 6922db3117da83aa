package e2e

import (
	"errors"
	"fmt"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// TestReleasedClusterWithDeltas queries deltas that a release has stored, from a new node without shards,
// while the other nodes are upgraded. The increase is always the total, and is pushed down in the end.
//
//tier:released
func TestReleasedClusterWithDeltas(t *testing.T) {
	t.Parallel()
	needRelease(t, *latest)
	c := &trio{dir: t.TempDir(), programs: [3]string{*latest, *latest, *latest}, more: func(string) []string { return []string{"--shards", "4"} }}
	c.holdReleased(9) // so that queries must infer the temporality
	c.place(t)
	c.form(t)
	end, total := sendDeltas(t, time.Now().Add(-time.Hour).Truncate(time.Second), c.nodes[0].base)
	for _, n := range c.nodes { // so that older nodes serve the samples from blocks
		n.terminate(t)
	}
	for i := range c.nodes {
		c.launch(t, i)
	}
	for i := range c.nodes {
		c.await(t, i)
	}
	n4 := c.fourth(t)
	for upgraded := 0; upgraded <= len(c.nodes); upgraded++ {
		if i := upgraded - 1; i >= 0 {
			c.nodes[i].terminate(t)
			c.programs[i] = program
			c.launch(t, i)
			c.await(t, i)
		}
		for expr, want := range map[string]int64{
			"sum(increase(delta_requests_total[10m]))":           total,
			`sum(increase(delta_classic_bucket{le="+Inf"}[5s]))`: 2, // half of the last 5, rounded down
			"histogram_count(sum(increase(delta_native[10m])))":  200,
		} {
			await(t, fmt.Sprint(expr, " after ", upgraded, " upgrades"), func() error {
				text, err := get(t.Context(), n4.base+"/api/v1/query?"+url.Values{"query": {"floor(" + expr + ")"}, "time": {seconds(end)}, "trace": {"1"}}.Encode())
				if err != nil {
					return err
				}
				if strings.Contains(text, `"errorType":"unavailable"`) { // n4 may not have reconnected to the restarted node yet
					return errors.New(text)
				}
				require.Contains(t, text, fmt.Sprintf(`,"%d"]`, want), "%s after %d upgrades", expr, upgraded)
				if upgraded == len(c.nodes) && strings.Contains(text, "fell back to reading raw samples") {
					return fmt.Errorf("the sum is not pushed down: %s", text)
				}
				return nil
			})
		}
	}
}
