package main

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"path"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/engine"
)

// TestSplitCommand runs the command against a server that returns a fixed sequence of plans.
func TestSplitCommand(t *testing.T) {
	plan := func(shards, target int, failure string) string {
		return fmt.Sprintf(`{"status":"success","data":{"status":{"shards":%d,"from":2,"target":%d,"doubled":4,"error":%q},"splits":[
			{"shard":0,"newShard":2,"nodes":["a","b"],"bytes":4096,"tierBytes":1024},{"shard":1,"newShard":3,"bytes":1024}]}}`, shards, target, failure)
	}
	failure := func(kind string) string { return `{"status":"error","errorType":"` + kind + `","error":"no"}` }
	with := func(plan, field string) string { return strings.Replace(plan, `"splits"`, field+`,"splits"`, 1) }
	idle, running, done := plan(2, 2, ""), plan(2, 4, ""), plan(4, 4, "")
	for _, c := range []struct {
		name, args string
		plans      []string
		posted     string // the request that changes something
		want       string // in the output or the error
		fails      bool
	}{
		{"dry run", "--dry-run", []string{idle}, "", "about 2.0 KiB more disk space per node.\n- 1.0 KiB in the object-store tier", false},
		{"not confirmed", "", []string{idle}, "", "not confirmed", true},
		{"confirmed", "--yes", []string{idle, done}, "split target=4", "cluster rebalance", false},
		{"partial", "--yes --target 3", []string{idle, plan(3, 3, "")}, "split target=3", "Split 2 shards into 3", false},
		{"two doublings", "--yes --target 8", []string{idle, plan(4, 8, ""), plan(8, 8, "")}, "split target=8", "until there are 8", false},
		{"too many shards", "--yes --target 80", []string{idle}, "", "--target 32, and then split again to reach 80", true},
		{"conflicting flags", "--cancel --dry-run", nil, "", "--cancel cannot be combined with --dry-run", true},
		{"warnings", "", []string{with(idle, `"warnings":["node b is down"]`)}, "", "warning: node b is down\n\nThis will split", true},
		{"last shard starting", "", []string{running, with(done, `"starting":true`), done}, "", "waiting for shard 3 to start\nThe split is complete", false},
		{"in progress", "--yes", []string{running, plan(3, 4, "disk full"), done}, "", "1 of 2 done, next is shard 0; retrying after an error: disk full", false},
		{"in progress with another target", "--yes --target 3", []string{running}, "", "a split to 4 shards is in progress", true},
		{"server restarts", "", []string{running, "Bad Gateway", failure("unavailable"), done}, "", "The split is complete", false},
		{"token revoked", "", []string{running, failure("unauthorized")}, "", "cannot follow the split", true},
		{"canceled elsewhere", "", []string{running, plan(3, 3, "")}, "", "canceled at 3 of 4 shards", true},
		{"cancel", "--cancel", []string{running}, "cancel-split ", "stops after the current shard", false},
		{"nothing to cancel", "--cancel", []string{idle}, "", "No split is in progress", false},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			var served atomic.Int64
			posted := make(chan string, 10)
			server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				if action := path.Base(r.URL.Path); action != "split-plan" {
					_ = r.ParseForm() // an error leaves the form empty, which fails the test
					posted <- action + " " + r.Form.Encode()
					fmt.Fprint(w, `{"status":"success"}`)
					return
				}
				fmt.Fprint(w, c.plans[min(int(served.Add(1)), len(c.plans))-1])
			}))
			t.Cleanup(server.Close)
			var out strings.Builder
			cmd := newClusterSplit()
			cmd.SilenceUsage = true
			cmd.SetArgs(append(strings.Fields(c.args), "--server", server.URL))
			cmd.SetIn(strings.NewReader(""))
			cmd.SetOut(&out)
			cmd.SetErr(&out)
			err := cmd.ExecuteContext(t.Context())
			require.Equal(t, c.fails, err != nil, "%v", err)
			require.Contains(t, out.String(), c.want)
			close(posted)
			require.Equal(t, c.posted, <-posted)
			require.Empty(t, posted)
			require.EqualValues(t, len(c.plans), served.Load())
		})
	}
}

func TestStatusShowsSplit(t *testing.T) {
	for want, s := range map[string]*engine.SplitStatus{
		"": {Shards: 8, From: 8, Target: 8},
		"\nsplitting 8 shards into 16: 3 of 8 done, next is shard 3\n":                                          {Shards: 11, From: 8, Target: 16, Next: 3, SharedBytes: 1},
		"\ncompaction is separating 2.0 KiB of blocks that shards share after a split; no action is required\n": {Shards: 16, From: 16, Target: 16, SharedBytes: 2048},
	} {
		var out strings.Builder
		writeSplitStatus(&out, s)
		require.Equal(t, want, out.String())
	}
}
