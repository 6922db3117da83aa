package main

import (
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/engine"
)

// secondShard is a node that restores only shard 1.
type secondShard struct{ engine.RestoreNode }

func (secondShard) Shards(int) []int { return []int{1} }

func TestFormatIndexes(t *testing.T) {
	require.Equal(t, []string{"0", "7"}, formatIndexes([]uint64{0, 7}, nil))
	require.Equal(t, []string{"-", "7"}, formatIndexes([]uint64{0, 7}, secondShard{}))
}

//tier:long
func TestRestorePrintsHowToStart(t *testing.T) {
	const peers = "n1=127.0.0.1:1,n2=127.0.0.1:2,n3=127.0.0.1:3"
	dir := t.TempDir()
	createTieredStore(t, dir, time.Now())
	restore := func(to string, args ...string) (string, error) {
		out, err := exec.Command(binary, append([]string{"restore", "--from", dir + "/backups/one", "--data", dir + to}, args...)...).CombinedOutput()
		return string(out), err
	}
	out, err := restore("/copy")
	require.NoError(t, err, out)
	require.Contains(t, out, "strandline serve --data "+dir+"/copy --isolated\n")

	out, err = restore("/n1", "--cluster-node", "n1", "--cluster-peers", peers)
	require.NoError(t, err, out)
	require.Contains(t, out, "strandline serve --data "+dir+"/n1 --cluster-node n1 --cluster-peers "+peers+" --isolated\n")
	_, started := tryServe(t, "--data", dir+"/n1")
	require.False(t, started, "a node's directory was served as a standalone one")

	incomplete := func(name string) bool {
		args := []string{"export", "--data", dir + name, "--match", "absent"}
		out, err := exec.Command(binary, append(args, "--partial")...).CombinedOutput()
		require.NoError(t, err, string(out))
		warned := strings.Contains(string(out), "the export is incomplete")
		out, err = exec.Command(binary, args...).CombinedOutput()
		require.Equal(t, warned, err != nil, "without --partial, only an incomplete export must fail: %s", out)
		return warned
	}
	require.False(t, incomplete("/copy"))
	for _, node := range []string{"n1", "n2", "n3", "n4"} { // at least one of them lacks a shard
		out, err := restore("/four-"+node, "--cluster-node", node, "--cluster-peers", peers+",n4=127.0.0.1:4")
		require.NoError(t, err, out)
		require.Equal(t, !strings.Contains(out, "has the shards [0 1] of 2"), incomplete("/four-"+node), out)
	}

	for want, args := range map[string][]string{
		"missing [cluster-peers]":       {"--cluster-node", "n1"},
		"does not include cluster-node": {"--cluster-node", "n4", "--cluster-peers", peers},
		"at least three nodes":          {"--cluster-node", "n1", "--cluster-peers", "n1=127.0.0.1:1,n2=127.0.0.1:2"},
	} {
		out, err := restore("/rejected", args...)
		require.Error(t, err)
		require.Contains(t, out, want)
		require.NoDirExists(t, dir+"/rejected")
	}
}
