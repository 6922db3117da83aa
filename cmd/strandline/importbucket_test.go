package main

import (
	"encoding/json"
	"fmt"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/cmd/strandline/internal/migrate/bucketdata/buckettest"
	"github.com/strandline-db/strandline/shard/objstore/s3test"
)

// bucketBlock returns a block of two hours, scraped every 15 seconds from start plus offset. It has a counter that
// increases by rate per second, and a gauge that repeats the values 10, 20, 30 and 40.
func bucketBlock(dir string, start time.Time, offset, resolution time.Duration, rate float64, labelPairs ...string) buckettest.Block {
	minT, maxT := start.UnixMilli(), start.Add(2*time.Hour).UnixMilli()
	samples := func(value func(i int) float64) []buckettest.Sample {
		return buckettest.Samples(minT+offset.Milliseconds(), maxT, 15_000, value)
	}
	return buckettest.Block{
		Dir: dir, MinT: minT, MaxT: maxT, Resolution: resolution.Milliseconds(), Labels: labels.FromStrings(labelPairs...).Map(),
		Series: []buckettest.Series{
			{Labels: labels.FromStrings("__name__", "requests_total"), Samples: samples(func(i int) float64 { return rate * (offset.Seconds() + 15*float64(i)) })},
			{Labels: labels.FromStrings("__name__", "queue"), Samples: samples(func(i int) float64 { return float64(10 + i%4*10) })},
		},
	}
}

func bucketStart() time.Time { return time.Now().Add(-72 * time.Hour).Truncate(2 * time.Hour) }

// queryScalar returns the value of an expression with one result, and the body of the response.
func queryScalar(t *testing.T, p *process, expr string, at time.Time) (float64, string) {
	t.Helper()
	_, body := p.get(fmt.Sprintf("/api/v1/query?query=%s&time=%d", url.QueryEscape(expr), at.Unix()))
	var response struct {
		Data struct{ Result []struct{ Value [2]any } }
	}
	require.NoError(t, json.Unmarshal([]byte(body), &response), body)
	require.Len(t, response.Data.Result, 1, "%s: %s", expr, body)
	value, err := strconv.ParseFloat(fmt.Sprint(response.Data.Result[0].Value[1]), 64)
	require.NoError(t, err, body)
	return value, body
}

// writeThanosBucket writes two clusters, of which one has two replicas, and a block that is marked for deletion.
func writeThanosBucket(t *testing.T, dir string, from time.Time) {
	t.Helper()
	buckettest.Write(t, dir,
		bucketBlock("A", from, time.Second, 0, 1, "cluster", "a", "prometheus_replica", "0"),
		bucketBlock("B", from, 8*time.Second, 0, 1, "cluster", "a", "prometheus_replica", "1"),
		bucketBlock("C", from, 4*time.Second, 0, 2, "cluster", "b"),
		bucketBlock("D", from, 4*time.Second, 0, 100, "cluster", "deleted"),
	)
	require.NoError(t, os.WriteFile(filepath.Join(dir, "D", "deletion-mark.json"), []byte(`{"version":1}`), 0o600))
}

func requireThanosResults(t *testing.T, p *process, from time.Time) {
	t.Helper()
	for expr, want := range map[string]float64{
		`sum(rate(requests_total[5m]))`:                    3,
		`count_over_time(requests_total{cluster="a"}[1h])`: 240,
		`count(queue{prometheus_replica=""})`:              2,
	} {
		got, _ := queryScalar(t, p, expr, from.Add(time.Hour))
		require.InDelta(t, want, got, 1e-9, expr)
	}
}

//tier:long
func TestImportThanosDirectory(t *testing.T) {
	dir, from := t.TempDir(), bucketStart()
	writeThanosBucket(t, dir, from)
	p := start(t, t.TempDir(), "--self-scrape-interval=0")
	defer p.stop()
	plan := tool(t, "import", dir, "--server", p.url, "--dry-run")
	for _, want := range []string{"3 raw, 0 at 5m, 0 at 1h", "1 marked for deletion", `{cluster="b"} from `, "1,920 samples in 4 series; nothing was stored"} {
		require.Contains(t, plan, want)
	}
	require.Contains(t, tool(t, "import", dir, "--server", p.url, "--dry-run", "--replica-label="), "2,880 samples in 6 series")
	require.Regexp(t, `(?s)step 2 of 2: .*1,920 samples stored\n<nil>$`, combinedOutput("import", dir, "--server", p.url))
	requireThanosResults(t, p, from)

	require.Contains(t, combinedOutput("import", dir, "--server", p.url, "--region", "x"), "--region does not apply")

	wal := filepath.Join(dir, "wal")
	require.NoError(t, os.Mkdir(wal, 0o700))
	require.NoError(t, os.WriteFile(filepath.Join(wal, "00000000"), nil, 0o600))
	require.Regexp(t, `(?s)Warning: +the directory has both a WAL and blocks.*3,840 samples in 2 series`, tool(t, "import", dir, "--server", p.url, "--dry-run"))
	require.NoError(t, os.RemoveAll(wal))

	require.NoError(t, os.Remove(filepath.Join(dir, "C", "index")))
	require.Regexp(t, `(?s)block C: the file index is missing.*exit status 1`, combinedOutput("import", dir, "--server", p.url))
}

func TestDryRunOfBucketIsPartial(t *testing.T) {
	dir, from := t.TempDir(), bucketStart()
	buckettest.Write(t, dir, bucketBlock("A", from, 0, 0, 1, "cluster", "a"), bucketBlock("B", from.Add(2*time.Hour), 0, 0, 1, "cluster", "a"))
	p := startForImport(t)
	require.Regexp(t, `(?s)Blocks: +2 raw.*\n960 samples in 2 series; nothing was stored\nPartial dry run: .*1 of 2 blocks`,
		tool(t, "import", "file://"+dir, "--server", p.url, "--dry-run"))
}

// TestImportThanosBucketFromS3 reads the bucket through a local S3 server.
//
//tier:peers
func TestImportThanosBucketFromS3(t *testing.T) {
	bucket, from, temp := s3test.New(t, s3test.Versitygw), bucketStart(), t.TempDir()
	writeThanosBucket(t, filepath.Join(bucket.Dir, "thanos"), from)
	p := start(t, t.TempDir(), "--self-scrape-interval=0")
	defer p.stop()
	cmd := exec.Command(binary, "import", s3test.URL("thanos"), "--server", p.url)
	cmd.Env = append(append(os.Environ(), bucket.Env()...), "TMPDIR="+temp)
	out, err := cmd.CombinedOutput()
	require.NoError(t, err, string(out))
	requireThanosResults(t, p, from)
	entries, err := os.ReadDir(temp)
	require.NoError(t, err)
	require.Empty(t, entries, "temporary files after the import")
}

func TestImportMimirTenants(t *testing.T) {
	dir, from := t.TempDir(), bucketStart()
	buckettest.Write(t, dir,
		bucketBlock("team-a/A", from, time.Second, 0, 1, "__org_id__", "team-a", "__compactor_shard_id__", "1_of_1"),
		bucketBlock("team-b/B", from, time.Second, 0, 2),
	)
	p := start(t, t.TempDir(), "--self-scrape-interval=0")
	defer p.stop()
	source := "file://" + dir // The blocks are downloaded, as they are from S3.
	require.Regexp(t, `(?s)several tenants would be merged.*exit status 1`, combinedOutput("import", source, "--server", p.url))
	tool(t, "import", source, "--server", p.url, "--tenant-label", "tenant")
	got, body := queryScalar(t, p, `rate(requests_total{tenant="team-a"}[5m])`, from.Add(time.Hour))
	require.InDelta(t, 1, got, 1e-9, "rate of the first tenant")
	require.Contains(t, body, `"metric":{"tenant":"team-a"}`)
}

func TestImportDownsampledThanosBlocks(t *testing.T) {
	dir, from := t.TempDir(), bucketStart()
	buckettest.Write(t, dir,
		bucketBlock("A", from, 4*time.Second, 5*time.Minute, 2, "cluster", "5m"),
		bucketBlock("B", from, 4*time.Second, time.Hour, 2, "cluster", "1h"),
	)
	p := start(t, t.TempDir(), "--self-scrape-interval=0")
	defer p.stop()
	tool(t, "import", dir, "--server", p.url)
	for _, cluster := range []string{"5m", "1h"} {
		for _, c := range []struct {
			expr            string
			want, tolerance float64
		}{
			{"count_over_time(queue{cluster=%q}[1h])", 240, 0},
			{"min_over_time(queue{cluster=%q}[1h])", 10, 0},
			{"max_over_time(queue{cluster=%q}[1h])", 40, 0},
			{"avg_over_time(queue{cluster=%q}[1h])", 25, 0.001},
			{"queue{cluster=%q}", 25, 0.001},
			{"requests_total{cluster=%q}", 2 * (2*3600 - 11), 0},
			{"rate(requests_total{cluster=%q}[1h])", 2, 0.02},
			{"resets(requests_total{cluster=%q}[2h])", 0, 0},
		} {
			expr := fmt.Sprintf(c.expr, cluster)
			got, _ := queryScalar(t, p, expr, from.Add(2*time.Hour))
			require.InDelta(t, c.want, got, c.tolerance, expr)
		}
		_, body := queryScalar(t, p, fmt.Sprintf("rate(requests_total{cluster=%q}[1h])", cluster), from.Add(2*time.Hour))
		require.Contains(t, body, "downsampled data: samples before "+from.Add(2*time.Hour).UTC().Format(time.RFC3339))
		require.NotContains(t, body, "warnings")
	}
}

//tier:long
func TestImportDownsampledThanosHistograms(t *testing.T) {
	dir, data, from := t.TempDir(), t.TempDir(), bucketStart()
	block := buckettest.Block{
		Dir: "A", MinT: from.UnixMilli(), MaxT: from.Add(60 * time.Hour).UnixMilli(), Resolution: time.Hour.Milliseconds(),
		Labels: map[string]string{"cluster": "a"},
	}
	const restart = 8000 // after 33 hours
	samples := buckettest.Samples(block.MinT, block.MaxT, 15_000, func(i int) float64 { return float64(i % restart * 15) })
	block.Series = []buckettest.Series{{Labels: labels.FromStrings("__name__", "latency"), Chunks: buckettest.HistogramChunks(t, samples, block.Resolution)}}
	buckettest.Write(t, dir, block)
	check := func(p *process) {
		for hours := 6; hours <= 60; hours += 3 {
			got, body := queryScalar(t, p, "histogram_count(rate(latency[6h]))", from.Add(time.Duration(hours)*time.Hour))
			require.InDelta(t, 1, got, 0.05, "rate after %d hours", hours) // The time of the reset is an estimate.
			require.Contains(t, body, "downsampled data")
			require.NotContains(t, body, "warnings")
		}
		_, body := queryScalar(t, p, "histogram_quantile(0.5, latency)", from.Add(time.Hour))
		require.Contains(t, body, "downsampled data")
	}
	p := start(t, data, "--self-scrape-interval=0")
	tool(t, "import", dir, "--server", p.url)
	check(p)
	p.stop()
	p = start(t, data, "--self-scrape-interval=0")
	defer p.stop()
	check(p)

	copied := startForImport(t)
	require.Contains(t, combinedOutput("copy", "--server", p.url, "--to", copied.url+"/api/v1/write", "--match", "latency"), "samples are estimates")
	check(copied)
}

//tier:long
func TestImportRejectsBlockLabelsThatDoubleSeries(t *testing.T) {
	live, dir, from := t.TempDir(), t.TempDir(), bucketStart()
	buckettest.Write(t, live, bucketBlock("A", from, time.Second, 0, 1))
	buckettest.Write(t, dir, bucketBlock("A", from, time.Second, 0, 1, "tenant_id", "default-tenant", "receive_replica", "0"))
	p := startForImport(t)
	tool(t, "import", live, "--server", p.url)
	requireSum := func(want float64) {
		t.Helper()
		got, _ := queryScalar(t, p, "sum(rate(requests_total[5m]))", from.Add(time.Hour))
		require.InDelta(t, want, got, 1e-9, "sum of rates")
	}
	require.Regexp(t, `(?s)\{tenant_id="default-tenant"\}.*--external-labels=drop.*exit status 1`, combinedOutput("import", dir, "--server", p.url))
	requireSum(1)

	rules := filepath.Join(t.TempDir(), "rules.yaml")
	require.NoError(t, os.WriteFile(rules, []byte("- {action: labeldrop, regex: tenant_id}\n"), 0o600))
	for _, remedy := range []string{"--external-labels=drop", "--relabel=" + rules} {
		tool(t, "import", dir, "--server", p.url, remedy)
		requireSum(1)
	}
	require.Contains(t, combinedOutput("import", dir, "--server", p.url, "--external-labels=drop", "--block-labels"), "contradict")
	tool(t, "import", dir, "--server", p.url, "--external-labels=keep")
	requireSum(2)
}

func TestImportKeepsBlockLabelsThatTheDestinationHas(t *testing.T) {
	from, p := bucketStart(), startForImport(t)
	for _, tenant := range []string{"a", "a", "b"} {
		dir := t.TempDir()
		buckettest.Write(t, dir, bucketBlock("A", from, time.Second, 0, 1, "tenant_id", tenant))
		tool(t, "import", "file://"+dir, "--server", p.url)
	}
	got, _ := queryScalar(t, p, `count(requests_total{tenant_id!=""})`, from.Add(time.Hour))
	require.Equal(t, 2.0, got, "series")
}

func TestImportOfReceiveBlocksWithWriteOnlyToken(t *testing.T) {
	dir := t.TempDir()
	buckettest.Write(t, dir, bucketBlock("A", bucketStart(), 0, 0, 1, "tenant_id", "a"))
	p, tokens := startWithTokens(t, "")
	args := []string{"import", dir, "--server", p.url, "--token-file", tokens["writer"]}
	require.Regexp(t, `(?s)after 0 samples: .*tenant_id.*--read-token-file.*exit status 1`, combinedOutput(args...))
	require.Contains(t, tool(t, append(args, "--external-labels=drop")...), "960 samples stored")
}
