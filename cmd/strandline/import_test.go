package main

import (
	"bytes"
	"compress/gzip"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

// tool runs the binary and returns what it printed.
func tool(t *testing.T, args ...string) string {
	t.Helper()
	cmd := exec.Command(binary, args...)
	var stderr strings.Builder
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("%v: %v\n%s", args, err, stderr.String())
	}
	return string(out)
}

// TestImportAsSaved: a file tells its format, is read however it was saved, and what the server
// refuses of it does not keep the rest out.
func TestImportAsSaved(t *testing.T) {
	dir := t.TempDir()
	var packed bytes.Buffer
	z := gzip.NewWriter(&packed)
	_, err := z.Write([]byte("\ufeff# HELP b Bees.\r\n# TYPE b gauge\r\nb 1 1700000000500\r\n"))
	if err := errors.Join(err, z.Close()); err != nil {
		t.Fatal(err)
	}
	for name, text := range map[string]string{
		"old.txt": "a 1 1600000000\na 2 1700000000\nc 3 1700000000 # {trace=\"x\"} 0.5\n# EOF\n", "zipped": packed.String(), "wrong.txt": "a 5 1700000000000\n# EOF\n",
	} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	days := int(time.Since(time.Unix(1650000000, 0)).Hours() / 24)
	p := start(t, filepath.Join(dir, "data"), "--retention", fmt.Sprintf("%dd", days), "--self-scrape-interval", "0")
	server := strings.TrimPrefix(p.url, "http://")
	run := func(args ...string) string {
		out, err := exec.Command(binary, append([]string{"import", "--server", server}, args...)...).CombinedOutput()
		return fmt.Sprint(string(out), err)
	}
	if got := run(filepath.Join(dir, "old.txt")); !strings.Contains(got, "2 samples stored") || !strings.Contains(got, "rejected 1 of the samples") || !strings.Contains(got, "older than the retention") || !strings.Contains(got, "exit status 1") {
		t.Error(got)
	}
	if got := run(filepath.Join(dir, "zipped")); !strings.HasSuffix(got, "Z\n1 sample stored\n<nil>") {
		t.Error(got)
	}
	if got := run("--format", "openmetrics", filepath.Join(dir, "wrong.txt")); !strings.Contains(got, "after 0 samples: line 1: ") || !strings.Contains(got, "Prometheus text format") {
		t.Error(got)
	}
	if got := run("--match", "a", filepath.Join(dir, "old.txt")); !strings.Contains(got, "--match does not apply") {
		t.Error(got)
	}
	if got := run("-"); !strings.Contains(got, "found no samples to import") {
		t.Error(got)
	}
	p.expect("b", time.UnixMilli(1700000000500), "1")
	for path, want := range map[string]string{"/api/v1/metadata?metric=b": `"help":"Bees."`, "/api/v1/query_exemplars?query=c&start=0&end=1800000000": `"trace":"x"`} {
		if _, body := p.get(path); !strings.Contains(body, want) {
			t.Errorf("%s: %s", path, body)
		}
	}
}

//tier:long
func TestImportAndExport(t *testing.T) {
	dir := t.TempDir()
	lines, text, data := filepath.Join(dir, "l"), filepath.Join(dir, "t"), filepath.Join(dir, "data")
	const want = `{"metric":{"__name__":"a","job":"x"},"values":[1.5,"NaN","NaN:7ff0000000000002","Infinity",-0],"timestamps":[1700000000000,1700000001000,1700000002000,1700000003000,1700000004000]}` + "\n"
	for name, content := range map[string]string{lines: want, text: "# TYPE b counter\nb_total{job=\"x\"} 3 1700000000.5\n# EOF\n"} {
		if err := os.WriteFile(name, []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	p := start(t, data, "--retention", "0", "--self-scrape-interval", "0")
	for range 2 { // the second time changes nothing
		if got := tool(t, "import", lines, "--server", p.url); got != "5 samples stored\n" {
			t.Errorf("got %s", got)
		}
	}
	tool(t, "import", text, "--server", p.url, "--format", "openmetrics")
	p.stop()
	got := tool(t, "export", "--data", data, "--match", `{job="x"}`)
	if got != want+`{"metric":{"__name__":"b_total","job":"x"},"values":[3],"timestamps":[1700000000500]}`+"\n" {
		t.Errorf("got\n%s", got)
	}
	if got := tool(t, "export", "--data", data, "--match", "a", "--start", "1700000003", "--end", "1700000003"); !strings.Contains(got, `"values":["Infinity"]`) {
		t.Errorf("got\n%s", got)
	}
}

func TestFormatInAnyCase(t *testing.T) {
	flags := newImport().Flags()
	if err := flags.Parse([]string{"--format", "OpenMetrics"}); err != nil {
		t.Fatal(err)
	}
	if got := flags.Lookup("format").Value.String(); got != "openmetrics" {
		t.Errorf("got %s", got)
	}
}

// TestImportCopiesDeltas checks that a copy of a server has the temporality and the start timestamps of its deltas.
func TestImportCopiesDeltas(t *testing.T) {
	source := start(t, t.TempDir(), "--self-scrape-interval", "0")
	copied := start(t, t.TempDir(), "--self-scrape-interval", "0")
	at := time.Now().Add(-time.Hour).Truncate(time.Second)
	body := fmt.Sprintf(`{"resourceMetrics":[{"scopeMetrics":[{"metrics":[{"name":"errors","sum":{"aggregationTemporality":1,`+
		`"isMonotonic":true,"dataPoints":[{"timeUnixNano":"%d","asInt":"7"}]}}]}]}]}`, at.UnixNano())
	res, err := http.Post(source.url+"/v1/metrics", "application/json", strings.NewReader(body))
	if err != nil {
		t.Fatal(err)
	}
	if err := res.Body.Close(); err != nil {
		t.Fatal(err)
	}
	source.expect("increase(errors_total[5m])", at, "7")
	if out, err := exec.Command(binary, "import", "--from", source.url, "--server", copied.url).CombinedOutput(); err != nil {
		t.Fatalf("import: %v\n%s", err, out)
	}
	copied.expect("increase(errors_total[5m])", at, "7")

	res, err = http.Get(source.url + "/api/v1/export?match[]=errors_total")
	if err != nil {
		t.Fatal(err)
	}
	lines, err := io.ReadAll(res.Body)
	file := filepath.Join(t.TempDir(), "deltas.jsonl")
	if err := errors.Join(err, res.Body.Close(), os.WriteFile(file, lines, 0o600)); err != nil {
		t.Fatal(err)
	}
	imported := start(t, t.TempDir(), "--self-scrape-interval", "0")
	if out, err := exec.Command(binary, "import", "--server", imported.url, file).CombinedOutput(); err != nil {
		t.Fatalf("import of a file: %v\n%s", err, out)
	}
	imported.expect("increase(errors_total[5m])", at, "7")
}
