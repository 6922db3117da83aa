package e2e

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/cluster"
	"github.com/strandline-db/strandline/engine"
)

// splitLoad is two clients that write to a ledger until verify is called.
type splitLoad struct {
	gaps
	ledger *ledger
	first  int64
	stop   func() (last int64)
}

func startSplitLoad(t *testing.T, addrs ...string) *splitLoad {
	l := &splitLoad{ledger: newLedger(), first: time.Now().Add(-time.Hour).UnixMilli()}
	l.stop = startWriters(t, addrs, l.ledger, l.first, &l.gaps)
	l.more(t, 50)
	return l
}

// verify checks the ledger on servers that store all shards. It also checks that no series is in two shards,
// which a query would hide by merging them.
func (l *splitLoad) verify(t *testing.T, shards int, servers ...*strandline) {
	t.Helper()
	for _, s := range servers {
		awaitShards(t, s, shards)
	}
	l.more(t, 50)
	last := l.stop()
	for _, s := range servers {
		l.ledger.check(t, s.base, l.first, last+1)
		require.Equal(t, strconv.Itoa(2*faultSeries), metric(t, s, "strandline_head_series"))
	}
}

func splitStatus(ctx context.Context, s *strandline) (engine.SplitStatus, error) {
	var plan struct{ Status engine.SplitStatus }
	err := getJSON(ctx, s.base+"/api/v1/admin/cluster/split-plan", &plan)
	return plan.Status, err
}

// hasShards returns nil if a server has exactly that many shards and no split is in progress.
func hasShards(ctx context.Context, s *strandline, shards int) error {
	status, err := splitStatus(ctx, s)
	if err == nil && (status.Shards != shards || status.Target != shards) {
		err = fmt.Errorf("%+v", status)
	}
	return err
}

func awaitShards(t *testing.T, s *strandline, shards int) {
	t.Helper()
	await(t, fmt.Sprint(shards, " shards"), func() error { return hasShards(t.Context(), s, shards) })
}

// startSplit runs `strandline cluster split` in the background.
func startSplit(t *testing.T, s *strandline) *child {
	t.Helper()
	return start(t, program, "cluster", "split", "--server", s.base, "--yes")
}

func awaitSplit(t *testing.T, command *child, shards int) {
	t.Helper()
	require.NoError(t, command.awaitExit(t))
	require.Contains(t, string(command.wrote()), fmt.Sprintf("The split is complete: there are %d shards.", shards))
}

func awaitOutput(t *testing.T, c *child, text string) {
	t.Helper()
	await(t, text, func() error {
		if !strings.Contains(string(c.wrote()), text) {
			return errors.New("not printed")
		}
		return nil
	})
}

// requestSplit starts a split through the API. The request is idempotent, so it can be retried.
func requestSplit(t *testing.T, s *strandline, target int) {
	t.Helper()
	await(t, "the split to start", func() error {
		res, err := http.Post(fmt.Sprintf("%s/api/v1/admin/cluster/split?target=%d", s.base, target), "", nil)
		if err != nil {
			return err
		}
		defer res.Body.Close()
		if res.StatusCode != http.StatusOK {
			return errors.New(res.Status)
		}
		return nil
	})
}

// withFailpoint returns the command prefix that kills a server when it reaches a failpoint for the nth time.
func withFailpoint(failpoint string, n int) []string {
	return []string{"env", fmt.Sprintf("STRANDLINE_FAILPOINT=%s:%d", failpoint, n)}
}

func awaitFailpoint(t *testing.T, s *strandline) {
	t.Helper()
	var exit *exec.ExitError
	require.ErrorAs(t, s.awaitExit(t), &exit)
	require.Equal(t, syscall.SIGKILL, exit.Sys().(syscall.WaitStatus).Signal())
}

// TestSplitSIGKILL kills servers under load at each step of a split. The split must complete after their
// restart, and the command that follows it must survive.
//
//tier:faults,soak
func TestSplitSIGKILL(t *testing.T) {
	t.Parallel()
	names := slices.DeleteFunc(sourceFailpoints(t), func(name string) bool { return !strings.HasPrefix(name, "split-") })
	require.NotEmpty(t, names)
	for _, name := range names {
		t.Run(name+"/standalone", func(t *testing.T) { t.Parallel(); killStandaloneInSplit(t, name) })
		t.Run(name+"/cluster", func(t *testing.T) { t.Parallel(); killNodesInSplit(t, name) })
	}
}

// killStandaloneInSplit kills the server in the second of three splits.
func killStandaloneInSplit(t *testing.T, failpoint string) {
	dir, addr := t.TempDir(), freeAddr(t)
	flags := append(tinyFlush(), "--shards=3")
	args := slices.Concat(withFailpoint(failpoint, 2), []string{program, "serve", "--data", dir, "--listen", addr, "--retention=0", "--self-scrape-interval=0"}, flags)
	s := &strandline{child: start(t, args[0], args[1:]...), base: "http://" + addr}
	awaitReady(t, s.child, s.base+"/-/ready")
	load := startSplitLoad(t, addr)
	command := startSplit(t, s)
	awaitFailpoint(t, s)
	awaitOutput(t, command, "waiting for the server")
	s = serveAt(t, addr, dir, flags...)
	awaitSplit(t, command, 6)
	load.verify(t, 6, s)
	s.terminate(t)
	strand(t, "check", "data", dir)
}

// killNodesInSplit kills n1 in the split of shard 1, which it leads, and n2 in the split of shard 2, which
// n3 leads. Both can be down at the same time.
func killNodesInSplit(t *testing.T, failpoint string) {
	c := &trio{dir: t.TempDir(), more: func(string) []string { return []string{"--shards=3", "--flush-interval=1s"} }}
	c.command[0], c.command[1] = withFailpoint(failpoint, 2), withFailpoint(failpoint, 3)
	c.place(t)
	c.form(t)
	c.pinLeader(t, 1, "n1")
	c.pinLeader(t, 2, "n3")
	load := startSplitLoad(t, c.addrs[:]...)
	command := startSplit(t, c.nodes[0])
	for i := range 2 {
		awaitFailpoint(t, c.nodes[i])
		c.command[i] = nil
		c.launch(t, i)
	}
	awaitSplit(t, command, 6)
	for i := range c.nodes {
		c.await(t, i)
	}
	load.verify(t, 6, c.nodes[:]...)
	c.sameHashes(t)
}

func (c *trio) pinLeader(t *testing.T, shard int, node string) {
	t.Helper()
	out, err := clusterCommand(t, c.nodes[0], "transfer-leader", strconv.Itoa(shard), node)
	require.NoError(t, err, out)
	awaitClusterStatus(t, c.nodes[0], "the leadership transfer", func(s *cluster.Status) bool {
		return strings.HasPrefix(s.Groups[shard].Leader, node+"@")
	})
}

// duringSplit returns a fault that occurs while a shard is being split. It stops adding shards at 64, so
// that a soak does not exhaust the machine.
func duringSplit(f fault) fault {
	return fault{f.name + " during a split", func(t *testing.T, c *trio, i int) func() {
		var status engine.SplitStatus
		await(t, "the number of shards", func() (err error) { status, err = splitStatus(t.Context(), c.nodes[i]); return err })
		target := min(status.Shards+1, 64)
		requestSplit(t, c.nodes[i], target)
		time.Sleep(time.Duration(target*7%40) * time.Millisecond) // varies the step that the fault interrupts
		mend := f.do(t, c, i)
		return func() {
			mend()
			for _, n := range c.nodes {
				awaitShards(t, n, target)
			}
		}
	}}
}

// TestSplitCancelAndResume cancels a split, continues it, and restarts the server with either value of the
// shards setting.
func TestSplitCancelAndResume(t *testing.T) {
	t.Parallel()
	dir, addr := t.TempDir(), freeAddr(t)
	s := serveAt(t, addr, dir, "--shards=128")
	load := startSplitLoad(t, addr)
	split := func(want string, args ...string) {
		t.Helper()
		require.Contains(t, strand(t, append([]string{"cluster", "split", "--server", s.base}, args...)...), want)
	}
	split("127 and 255", "--dry-run")
	out, err := clusterCommand(t, s, "split")
	require.Error(t, err, "the split started without confirmation: %s", out)
	awaitShards(t, s, 128)

	first := startSplit(t, s)
	awaitOutput(t, first, "splitting 128 shards into 256")
	require.Equal(t, "256", metric(t, s, "strandline_shards_target"))
	second := startSplit(t, s)
	awaitOutput(t, second, "already in progress")
	split("stops after the current shard", "--cancel")
	for _, command := range []*child{first, second} {
		require.Error(t, command.awaitExit(t))
		require.Contains(t, string(command.wrote()), "the split was canceled")
	}

	status, err := splitStatus(t.Context(), s)
	require.NoError(t, err)
	target := status.Shards + 1
	split("The split is complete", "--yes", "--target", strconv.Itoa(target))
	split("nothing to split", "--yes", "--target", strconv.Itoa(target))
	load.verify(t, target, s)
	for _, setting := range []int{128, target} {
		s.terminate(t)
		s = serveAt(t, addr, dir, "--shards", strconv.Itoa(setting))
		require.Equal(t, strconv.Itoa(target), metric(t, s, "strandline_shards"))
		require.NotContains(t, string(s.wrote()), "shards setting")
	}
}

// TestSplitThenAddNode gives a new node a share of the shards immediately after a split. Its shards setting
// has the current number, while the other nodes have the original one.
func TestSplitThenAddNode(t *testing.T) {
	t.Parallel()
	c := newTrio(t, func(name string) []string {
		if name == "n4" {
			return []string{"--shards=4"}
		}
		return []string{"--shards=2"}
	})
	load := startSplitLoad(t, c.addrs[:]...)
	command := startSplit(t, c.nodes[1])
	awaitSplit(t, command, 4)
	require.Regexp(t, `1 and 3 .* n1 n2 n3\n`, string(command.wrote()))
	n4 := c.fourth(t)
	strand(t, "cluster", "rebalance", "--server", n4.base, "--yes")
	awaitClusterStatus(t, n4, "the rebalance", func(s *cluster.Status) bool {
		return s.Plan != nil && !s.Plan.Open() && s.Nodes[3].Replicas == 3
	})
	last := load.stop()
	for _, n := range []*strandline{n4, c.nodes[0]} {
		load.ledger.check(t, n.base, load.first, last+1)
	}
}

// TestReleasedSplit splits shards while a node is held at the feature level of splits, and then rolls back another.
//
//tier:released
func TestReleasedSplit(t *testing.T) {
	t.Parallel()
	needRelease(t, *latest)
	c := &trio{dir: t.TempDir(), programs: [3]string{2: *latest}, more: func(string) []string { return []string{"--shards=2"} }}
	c.holdReleased(6)
	c.place(t)
	c.form(t)
	load := startSplitLoad(t, c.addrs[:]...)
	awaitSplit(t, startSplit(t, c.nodes[0]), 4)

	c.programs[0] = *latest
	c.restart(t, 0)
	load.verify(t, 4, c.nodes[:]...)
}
