package main

import (
	"bytes"
	"io"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"os/exec"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/golang/snappy"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/cmd/strandline/internal/migrate/bucketdata/buckettest"
	"github.com/strandline-db/strandline/shard/model"
)

// importGate is a proxy in front of a server. Until it is opened, it responds to the writes that contain a text as a
// server does that must flush first, so that an import stays at one part.
type importGate struct {
	url     string
	open    atomic.Bool
	reached chan struct{} // closed at the first such write
}

func newImportGate(t *testing.T, p *process, text string) *importGate {
	t.Helper()
	target, err := url.Parse(p.url)
	require.NoError(t, err)
	proxy := httputil.NewSingleHostReverseProxy(target)
	g := &importGate{reached: make(chan struct{})}
	reach := sync.OnceFunc(func() { close(g.reached) })
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, err := io.ReadAll(r.Body)
		if err != nil { // The import was killed.
			return
		}
		message, _ := snappy.Decode(nil, body) // Only writes are compressed.
		if !g.open.Load() && bytes.Contains(message, []byte(text)) {
			reach()
			http.Error(w, model.ErrHistoryFull.Error(), http.StatusTooManyRequests)
			return
		}
		r.Body = io.NopCloser(bytes.NewReader(body))
		proxy.ServeHTTP(w, r)
	}))
	t.Cleanup(server.Close)
	g.url = server.URL
	return g
}

// interrupt runs an import until it reaches the gate, and sends it a signal. It returns the exit status, which is -1
// if the signal ended the process, and opens the gate.
func (g *importGate) interrupt(t *testing.T, signal os.Signal, source string) int {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), binary, "import", source, "--server", g.url)
	var output bytes.Buffer
	cmd.Stderr = &output
	require.NoError(t, cmd.Start())
	exited := make(chan error, 1)
	go func() { exited <- cmd.Wait() }()
	select {
	case err := <-exited:
		t.Fatalf("the import ended before it reached the gate: %v\n%s", err, output.String())
	case <-g.reached:
	}
	require.NoError(t, cmd.Process.Signal(signal))
	require.Error(t, <-exited, "result of the interrupted import")
	g.open.Store(true)
	return cmd.ProcessState.ExitCode()
}

// writeInterleavedBlocks writes three parts: an old block, and two blocks whose samples of the same series alternate.
// Only the last one has the metric last_part.
func writeInterleavedBlocks(t *testing.T, dir string) {
	t.Helper()
	from := bucketStart()
	shard := bucketBlock("C", from, 8*time.Second, 0, 1, "__compactor_shard_id__", "1_of_1")
	marker := shard.Series[0]
	marker.Labels = labels.FromStrings("__name__", "last_part")
	shard.Series = append(shard.Series, marker)
	buckettest.Write(t, dir,
		bucketBlock("A", from.Add(-4*time.Hour), time.Second, 0, 1),
		bucketBlock("B", from, time.Second, 0, 1, "__out_of_order__", "true"),
		shard,
	)
}

func TestKilledImportResumesWithOutOfOrderSamples(t *testing.T) {
	dir := t.TempDir()
	writeInterleavedBlocks(t, dir)
	p := startForImport(t)
	gate := newImportGate(t, p, "last_part")
	gate.interrupt(t, syscall.SIGKILL, dir)

	out := mustImport(t, dir, "--server", gate.url)
	require.Contains(t, out, "resuming: 2 parts")
	require.Contains(t, out, "2,400 samples stored", "the two interleaved blocks are sent, but not the old one")
	require.NotContains(t, out, "skips")
	require.Equal(t, map[string]int{"requests_total": 3 * 480, "queue": 3 * 480, "last_part": 480}, p.samplesBySeries())
}

func TestSignalRemovesDownloadedBlocks(t *testing.T) {
	dir, temp := t.TempDir(), t.TempDir()
	writeInterleavedBlocks(t, dir)
	gate := newImportGate(t, startForImport(t), "last_part")
	t.Setenv("TMPDIR", temp)
	require.Equal(t, 1, gate.interrupt(t, syscall.SIGTERM, "file://"+dir), "exit status")
	entries, err := os.ReadDir(temp)
	require.NoError(t, err)
	require.Empty(t, entries, "temporary files after the signal")
}
