package e2e

import (
	"errors"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/cluster"
)

// TestDiskFilledByReplication writes more through n1 than fits on the disk of n3. That node must stay up, restart,
// confirm the cluster's first delete, and catch up when there is space.
func TestDiskFilledByReplication(t *testing.T) {
	t.Parallel()
	const series, requests = 2000, 400 // 3 MB even in blocks, and n3 has 2 MB for them
	c := &trio{dir: t.TempDir(), more: func(string) []string {
		return []string{"--shards=2", "--min-free-bytes=4MiB", "--flush-interval=2h", "--head-bytes=256MiB", "--consistency=stale"}
	}}
	v := newVolume(t, filepath.Join(c.dir, "n3"), 48<<20)
	c.place(t)
	c.form(t)
	fillDisk(t, v.dir, 4<<20)

	l, first := newLedger(), time.Now().Add(-time.Hour).UnixMilli()
	next := first
	write := func() {
		body, done := l.request(0, series, next)
		await(t, "a write", func() error {
			status, text, err := post(t.Context(), http.DefaultClient, c.nodes[0].base, v1, body)
			if err == nil && status/100 != 2 {
				return errors.New(text)
			}
			return err
		})
		done()
		next++
	}
	for range requests {
		write()
	}
	for range 3 {
		awaitClusterStatus(t, c.nodes[0], "an outdated replica on a running n3", func(s *cluster.Status) bool {
			return slices.ContainsFunc(s.Groups, waitsForSpace) // A flush can make space for the other shard.
		})
		c.nodes[2].kill(t)
		c.launch(t, 2)
		write()
	}
	await(t, "a delete", func() error {
		res, err := http.PostForm(c.nodes[2].base+"/api/v1/admin/tsdb/delete_series", url.Values{"match[]": {"other"}})
		if err != nil {
			return err
		}
		defer res.Body.Close()
		if res.StatusCode != http.StatusNoContent {
			return errors.New(res.Status)
		}
		return nil
	})
	l.check(t, c.nodes[2].base, first, next) // from the other nodes

	require.NoError(t, os.Remove(filepath.Join(v.dir, "filler")))
	c.await(t, 2)
	c.sameHashes(t)
}

func waitsForSpace(g cluster.GroupStatus) bool {
	return slices.ContainsFunc(g.Members, func(m cluster.Member) bool { return strings.Contains(m.Note, "disk space") })
}
