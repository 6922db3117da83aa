package filedata

import (
	"os"
	"strings"
	"testing"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/server/ingest"
)

// TestInfluxExport reads the output of `influx_inspect export` 1.6.7.
func TestInfluxExport(t *testing.T) {
	text, err := os.ReadFile("testdata/export.txt")
	require.NoError(t, err)
	got, notes, err := readAll(strings.NewReader(string(text)), ingest.LineProtocol, Options{})
	require.NoError(t, err)
	require.Equal(t, samples{
		`cpu_count{db="telegraf", host="a b"} 2023-11-14T22:13:20 4`,
		`cpu_idle{db="telegraf", host="a b"} 2023-11-14T22:00:00 90`,
		`cpu_idle{db="telegraf", host="a b"} 2023-11-14T22:13:20 92.5`,
		`cpu_ok{db="telegraf", host="a b"} 2023-11-14T22:13:20 1`,
		`log_lines{db="telegraf"} 2023-11-14T22:13:21.5 3`,
		`temp{db="home data", room="küche"} 1999-01-01T00:00:00 1e+21`,
		`temp{db="own", room="hall"} 2023-11-14T22:13:20 -3`,
	}, got)
	require.Len(t, notes, 3)
	require.Regexp(t, `skipped 1 string field.*skipped 3 DDL.*retention policies of database "telegraf"`, strings.Join(notes, " "))
}

func TestInfluxExportSeparatesPolicies(t *testing.T) {
	text, err := os.ReadFile("testdata/export.txt")
	require.NoError(t, err)
	o := Options{Naming: ingest.InfluxNaming{PolicyLabel: true}}
	got, notes, err := readAll(strings.NewReader(string(text)), ingest.LineProtocol, o)
	require.NoError(t, err)
	require.Contains(t, got, `cpu_idle{db="telegraf", host="a b", rp="hourly"} 2023-11-14T22:00:00 90`)
	require.Contains(t, got, `cpu_idle{db="telegraf", host="a b"} 2023-11-14T22:13:20 92.5`)
	require.NotContains(t, strings.Join(notes, " "), "share the same series")

	o.OmitPolicy = true
	got, _, err = readAll(strings.NewReader(string(text)), ingest.LineProtocol, o)
	require.NoError(t, err)
	require.Contains(t, got, `cpu_idle{db="telegraf", host="a b"} 2023-11-14T22:00:00 90`)
}

func TestInfluxOptions(t *testing.T) {
	const text = "# CONTEXT-DATABASE:a\nm,x=1 value=1 28333333\n"
	got, _, err := readAll(strings.NewReader(text), ingest.LineProtocol,
		Options{Precision: "m", OmitDB: true, Labels: labels.FromStrings("x", "2", "y", "3"), Naming: ingest.InfluxNaming{ValueSuffix: true}})
	require.NoError(t, err)
	require.Equal(t, samples{`m_value{x="1", y="3"} 2023-11-14T22:13:00 1`}, got)
	_, _, err = readAll(strings.NewReader(text), ingest.LineProtocol, Options{})
	require.ErrorContains(t, err, "line 2: cannot detect the unit of timestamp 28333333: specify --precision")
}

func TestInfluxReportsMissingBucketLabel(t *testing.T) {
	notesOf := func(header string, o Options) string {
		_, notes, err := readAll(strings.NewReader(header+"m value=1 1700000000\n"), ingest.LineProtocol, o)
		require.NoError(t, err)
		return strings.Join(notes, "\n")
	}
	naming := ingest.InfluxNaming{BucketLabel: true}
	require.Contains(t, notesOf("", Options{Naming: naming}), "--label bucket=NAME")
	require.Empty(t, notesOf("", Options{}))
	require.Empty(t, notesOf("", Options{Naming: naming, Labels: labels.FromStrings("bucket", "a")}))
	require.Empty(t, notesOf("", Options{Naming: naming, Labels: labels.FromStrings("db", "a")}), "InfluxDB 1 has no buckets")
	require.Empty(t, notesOf("# CONTEXT-DATABASE:a\n", Options{Naming: naming}), "InfluxDB 1 has no buckets")
}

func TestInfluxDetectsPrecision(t *testing.T) {
	for _, zeros := range []string{"", "000", "000000", "000000000"} {
		got, _, err := readAll(strings.NewReader("n value=2\r\nm value=1 1700000000"+zeros+" \r\n"), ingest.LineProtocol, Options{Now: 1000})
		require.NoError(t, err)
		require.Equal(t, samples{"m 2023-11-14T22:13:20 1", "n 1970-01-01T00:00:01 2"}, got)
	}
}

func TestInfluxInvalidLines(t *testing.T) {
	text := strings.Repeat("m v=1 1700000000\n", chunkBytes/16) + "# comment\nm v=x 1700000000\nm v=1 1700000000000\nm s=\"a\nb\"c\n" +
		strings.Repeat("?\n", 10) + "last v=1 1700000000\n"
	got, _, err := readAll(strings.NewReader(text), ingest.LineProtocol, Options{})
	require.Contains(t, got, "last_v 2023-11-14T22:13:20 1")
	require.Regexp(t, `cannot read 13 .*\nline 65538: field value .*\nline 65539: .*wrong precision.*\nline 65540: the point continues until line 65541`, err.Error())
	_, _, err = readAll(strings.NewReader(text), ingest.LineProtocol, Options{Strict: true})
	require.Regexp(t, `^line 65538: `, err.Error())
}

func TestInfluxTruncated(t *testing.T) {
	const first, last = "m v=1 1700000000000000000\n", "m v=1234 1700000001000000000"
	for n := 1; n <= len(last); n++ {
		got, _, err := readAll(strings.NewReader(first+last[:n]), ingest.LineProtocol, Options{})
		if n == len(last) {
			require.NoError(t, err)
			require.Len(t, got, 2)
		} else {
			require.ErrorContains(t, err, "line 2: the last point")
			require.Len(t, got, 1)
		}
	}
}

func TestInfluxReportsOverwrites(t *testing.T) {
	_, _, err := readAll(strings.NewReader("m v=1 1700000000000000001\nm v=5 1600000000000000000\nm v=2 1700000000000000002\n"), ingest.LineProtocol, Options{})
	require.ErrorContains(t, err, "1 sample was overwritten")
}

// FuzzInflux checks that splitting valid line protocol into parts does not change its samples.
func FuzzInflux(f *testing.F) {
	f.Add("m,a=\"b v=1,s=\"x\\\"\n# y\nm v=2\\\\\",w=3 5\n# comment\nm\\ =\"x v=t\n")
	f.Add("# DDL\nCREATE DATABASE a\n# DML\n# CONTEXT-DATABASE:a\nm v=1i 1\n")
	f.Fuzz(func(t *testing.T, text string) {
		got, _, err := readAll(strings.NewReader(text), ingest.LineProtocol, Options{Precision: "ms", PartBytes: 1, OmitDB: true})
		var want samples
		if ingest.ParseInflux(strings.NewReader(text), ingest.TextOptions{Precision: 1e6}, ingest.InfluxNaming{}, want.add) != nil || strings.Contains(text, "DDL") {
			return
		}
		require.NoError(t, err)
		require.ElementsMatch(t, want, got)
	})
}
