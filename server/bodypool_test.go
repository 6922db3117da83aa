package server

import (
	"bytes"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"math/rand/v2"
	"net/http"
	"runtime"
	"runtime/debug"
	"sync"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"github.com/valyala/fasthttp"

	"github.com/strandline-db/strandline/server/api"
	"github.com/strandline-db/strandline/server/auth"
	"github.com/strandline-db/strandline/server/internal/bodypool"
)

// checksums is a feature that responds with the checksum of a request's body.
type checksums struct{}

func (checksums) Routes() []api.Route {
	respond := func(rc *fasthttp.RequestCtx) { fmt.Fprint(rc, crc32.ChecksumIEEE(rc.PostBody())) }
	return api.Declare(api.SectionIngestion, "", []api.Route{
		{Methods: []string{"POST"}, Path: "/checksum", Role: auth.Write, Body: "text/plain", PoolBody: true, Handler: respond},
	})
}

func TestPooledBodiesStayIntact(t *testing.T) {
	s, err := New(&Options{Features: []Feature{checksums{}}})
	require.NoError(t, err)
	require.NoError(t, s.MountFeatures(nil))
	url := "http://" + listening(t, s) + "/checksum"
	defer http.DefaultClient.CloseIdleConnections()
	var senders sync.WaitGroup
	for seed := range 4 {
		senders.Go(func() {
			random := rand.NewChaCha8([32]byte{byte(seed)})
			for _, size := range []int{100, bodypool.MinSize + 1, 64 << 10, 300_000, 1 << 20, bodypool.MaxSize + 2, bodypool.MaxSize + 1, 300_001, 20_000} {
				body := make([]byte, size)
				_, _ = random.Read(body) // It does not fail.
				res, err := http.Post(url, "text/plain", bytes.NewReader(body))
				if !assert.NoError(t, err) {
					return
				}
				got, err := io.ReadAll(res.Body)
				assert.NoError(t, errors.Join(err, res.Body.Close()))
				assert.Equal(t, fmt.Sprint(crc32.ChecksumIEEE(body)), string(got), "checksum of %d bytes", size)
			}
		})
	}
	senders.Wait()
}

func TestConsecutiveLargeBodiesShareBuffers(t *testing.T) {
	defer debug.SetGCPercent(debug.SetGCPercent(-1)) // A collection would free the idle buffers.
	s, err := New(&Options{Features: []Feature{checksums{}}})
	require.NoError(t, err)
	require.NoError(t, s.MountFeatures(nil))
	url := "http://" + listening(t, s) + "/checksum"
	defer http.DefaultClient.CloseIdleConnections()
	body := make([]byte, 3*bodypool.MaxSize)
	send := func() {
		res, err := http.Post(url, "text/plain", bytes.NewReader(body))
		require.NoError(t, err)
		require.NoError(t, res.Body.Close())
		require.Equal(t, http.StatusOK, res.StatusCode)
	}
	send()
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	send()
	runtime.ReadMemStats(&after)
	require.Less(t, after.TotalAlloc-before.TotalAlloc, uint64(bodypool.MaxSize), "bytes allocated for the second request")
}
