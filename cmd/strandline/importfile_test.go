package main

import (
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"unicode/utf16"

	"github.com/stretchr/testify/require"
)

func tempFile(t *testing.T, name, content string) string {
	path := filepath.Join(t.TempDir(), name)
	require.NoError(t, os.WriteFile(path, []byte(content), 0o600))
	return path
}

// TestCSVRoundTrip imports a file as Excel saves it, exports it in all three ways, and imports that again.
//
//tier:long
func TestCSVRoundTrip(t *testing.T) {
	var saved []byte
	for _, u := range utf16.Encode([]rune("\ufeffMessung\r\n\r\nZeit\tRaum\tGerät\ttemp\r\n14.03.2024 11:00\t=Küche\t007\t21,5\r\n")) {
		saved = append(saved, byte(u), byte(u>>8))
	}
	file, data := tempFile(t, "saved.txt", string(saved)), filepath.Join(t.TempDir(), "data")
	p := start(t, data, "--retention", "0", "--self-scrape-interval", "0")
	preview := tool(t, "import", file, "--timezone", "Europe/Berlin", "--dry-run", "--server", p.url)
	require.Regexp(t, `(?s)line 3.*decimal comma.*"Zeit": time .*Europe/Berlin.*"Gerät": label.*2024-03-14T10:00:00Z +21.5\n\n1 sample in 1 series`, preview)
	_, body := p.get("/api/v1/export?match[]=temp")
	require.Empty(t, body)
	require.Equal(t, "1 sample stored\n", tool(t, "import", file, "--timezone", "Europe/Berlin", "--server", p.url))

	const want = "\ufefftime,__name__,Gerät,Raum,value\r\n2024-03-14T10:00:00.000Z,temp,'007,'=Küche,21.5\r\n"
	require.Equal(t, want, tool(t, "query", "temp", "--time", "2024-03-14T10:00:00Z", "--format", "csv-labels", "--server", p.url))
	require.Equal(t, "1 sample stored\n", tool(t, "import", tempFile(t, "export", want), "--server", p.url))
	_, body = p.get("/api/v1/export?match[]=temp&format=csv")
	require.Equal(t, want, body, "the import of the export must not create another series")
	p.stop()
	require.Equal(t, want, tool(t, "export", "--data", data, "--format", "csv"))
}

// TestImportInfluxNames checks that a file and the write endpoint produce the same series.
func TestImportInfluxNames(t *testing.T) {
	p := start(t, t.TempDir(), "--retention", "0", "--self-scrape-interval", "0", "--influx-value-suffix")
	file := tempFile(t, "export", "# DML\n# CONTEXT-DATABASE:home\nW,room=a value=1,text=\"x\" 1700000000\nW,room=a value=x\n")
	out, err := exec.Command(binary, "import", file, "--server", p.url).CombinedOutput()
	require.Error(t, err)
	require.Regexp(t, `(?s)skipped 1 string field.*1 sample stored.*line 4: `, string(out))
	res, err := http.Post(p.url+"/write?db=home&precision=s", "text/plain", strings.NewReader("W,room=a value=2 1700000001"))
	require.NoError(t, err)
	require.NoError(t, res.Body.Close())
	_, body := p.get(`/api/v1/export?match[]={room="a"}`)
	require.Equal(t, `{"metric":{"__name__":"W_value","db":"home","room":"a"},"values":[1,2],"timestamps":[1700000000000,1700000001000]}`+"\n", body)

	out, err = exec.Command(binary, "import", file, "--timezone", "UTC", "--server", p.url).CombinedOutput()
	require.Error(t, err)
	require.Contains(t, string(out), "--timezone does not apply to a file in the influx format")
}

// importOutput runs an import, and returns both of its outputs and whether it succeeded.
func importOutput(args ...string) (string, bool) {
	out, err := exec.Command(binary, append([]string{"import"}, args...)...).CombinedOutput()
	return string(out), err == nil
}

func TestImportReportsRelabeling(t *testing.T) {
	rules := tempFile(t, "rules.yml", "write-relabel-configs: [{source_labels: [hash], regex: dd, action: drop}, {regex: hash, action: labeldrop}]")
	p := start(t, t.TempDir(), "--config", rules, "--retention", "0", "--self-scrape-interval", "0")
	file := tempFile(t, "c.csv", "time,hash,m\n1700000000,aa,1\n1700000000,bb,2\n1700000000,cc,3\n1700000000,dd,4\n")
	out, ok := importOutput(file, "--server", p.url)
	require.False(t, ok)
	require.Regexp(t, `(?s)note: 1 sample was dropped.*\nnote: 2 samples were merged.*2 samples were overwritten.*write-relabel-configs`, out)

	out, ok = importOutput(tempFile(t, "c.csv", "time,hash,n\n1700000000,aa,1\n1700000001,bb,2\n"), "--server", p.url)
	require.True(t, ok, "series that follow each other lose nothing: %s", out)
	require.Contains(t, out, "note: 1 sample was merged")

	// Without access to the rules, the server's count of merged samples decides.
	target, err := url.Parse(p.url)
	require.NoError(t, err)
	mux := http.NewServeMux()
	mux.Handle("/api/v1/write", httputil.NewSingleHostReverseProxy(target))
	writeOnly := httptest.NewServer(mux)
	defer writeOnly.Close()
	out, ok = importOutput(file, "--server", writeOnly.URL)
	require.False(t, ok)
	require.Contains(t, out, "may have overwritten others")
	p.stop()
}

//tier:long
func TestImportFailsOnOverwrites(t *testing.T) {
	p := start(t, t.TempDir(), "--retention", "0", "--self-scrape-interval", "0")
	for text, flags := range map[string][]string{
		"time,a,m\n1700000000,,1\n1700000000,b,2\n":                                                     {"--label", "a=b"},
		"m,a=b value=1 1700000000\nm,a=b value=2 1700000000\n":                                          nil,
		"m{a=\"b\"} 1 1700000000000\nn 1\nm{a=\"b\",c=\"\"} 2 1700000000000\n":                          nil,
		"m{a=\"b\"} 1 1700000000\nm{a=\"b\"} 2 1700000000\n# EOF\n":                                     nil,
		`{"metric":{"__name__":"m","a":"b"},"values":[1,2],"timestamps":[1700000000000,1700000000000]}`: nil,
	} {
		for _, mode := range []string{"--dry-run", "--dry-run=false"} {
			out, ok := importOutput(append(flags, tempFile(t, "input", text), "--server", p.url, mode)...)
			require.False(t, ok, text)
			require.Regexp(t, `(?s)Time range: +2023-11-14T22:13:20Z.*1 sample was overwritten.*{__name__="m", a="b"} at 2023-11-14T22:13:20Z`, out)
		}
	}
}

func TestImportPrintsInterpretation(t *testing.T) {
	p := start(t, t.TempDir(), "--retention", "0", "--self-scrape-interval", "0")
	file := tempFile(t, "c.csv", "time;room;temp\n1700000000;a;21,5 °C\n1700000030;a;-999\n1700000060;a;22 °C\n")
	out, ok := importOutput(file, "--value-columns", "temp", "--missing-values", "-999", "--server", p.url)
	require.True(t, ok, out)
	require.Equal(t, `Format:      CSV
Delimiter:   ';'
Header:      line 1
Numbers:     decimal comma
Column 1:    "time": time (Unix seconds)
Column 2:    "room": label
Column 3:    "temp": value (unit °C)
Time range:  2023-11-14T22:13:20Z to 2023-11-14T22:14:20Z
note: skipped 1 cell with a missing value, such as N/A
2 samples stored
`, out)
}

// TestImportOperatorPair moves an HA pair from a server that stores prometheus_replica to one that renames it.
func TestImportOperatorPair(t *testing.T) {
	old := start(t, t.TempDir(), "--retention", "0", "--self-scrape-interval", "0", "--replica-label", "")
	file := tempFile(t, "pair.txt", `m{prometheus_replica="a"} 100 1700000000000`+"\n"+`m{prometheus_replica="b"} 100 1700000001000`+"\n")
	tool(t, "import", file, "--server", old.url)
	period := []string{"--start", "1699999000", "--end", "1700001000"}

	imported := start(t, t.TempDir(), "--retention", "0", "--self-scrape-interval", "0")
	tool(t, append([]string{"import", "--from", old.url, "--server", imported.url}, period...)...)
	copied := start(t, t.TempDir(), "--retention", "0", "--self-scrape-interval", "0")
	tool(t, append([]string{"copy", "--server", old.url, "--to", copied.url + "/api/v1/write"}, period...)...)

	for _, p := range []*process{imported, copied} {
		_, body := p.get("/api/v1/query?query=sum(m)&time=1700000002")
		require.Contains(t, body, `"100"`)
		require.Contains(t, tool(t, append([]string{"compare", "--samples", "--with", old.url, "--server", p.url}, period...)...), "2 samples match")
	}
}
