package e2e

import (
	"fmt"
	"math/rand/v2"
	"net/http"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// shrinkFreeSpace stores blocks that grow by about 2 MB per day. The empty disk lasts for months, and 16 MiB for a week.
func shrinkFreeSpace(t *testing.T, d *drill) {
	disk := newVolume(t, filepath.Join(t.TempDir(), "disk"), 384<<20).dir
	dir := filepath.Join(disk, "data")
	s := serve(t, dir, "--shards=2")
	var body strings.Builder
	random, now := rand.New(rand.NewPCG(1, 0)), time.Now()
	for age := 2 * time.Hour; age > 0; age -= 10 * time.Second {
		for n := range 32 {
			fmt.Fprintf(&body, "noise{n=\"%d\"} %v %d\n", n, random.Float64(), now.Add(-age).UnixMilli())
		}
	}
	res, err := http.Post(s.base+"/api/v1/import/prometheus", "text/plain", strings.NewReader(body.String()))
	require.NoError(t, err)
	require.NoError(t, res.Body.Close())
	require.Equal(t, 2, res.StatusCode/100, "the status of the import is %s", res.Status)
	s.terminate(t) // flushes the samples to blocks

	d.single(t, dir, "--min-free-bytes=128MiB")
	fillDisk(t, disk, (128+16)<<20)
	d.fires(t)
	makeRoom(t, disk)
}
