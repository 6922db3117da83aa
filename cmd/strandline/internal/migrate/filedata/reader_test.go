package filedata

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"testing"
	"testing/iotest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/server/ingest"
	"github.com/strandline-db/strandline/shard/model"
)

// samples collects emitted samples as text.
type samples []string

func (s *samples) add(b *model.Batch) error {
	for _, x := range b.Series {
		if err := model.CheckKey(x.Key); err != nil {
			return err
		}
		ls := model.KeyLabels(x.Key)
		series := ls.Get(metricName) + strings.TrimPrefix(ls.DropReserved(func(n string) bool { return n == metricName }).String(), "{}")
		add := func(t int64, v any) {
			*s = append(*s, fmt.Sprintf("%s %s %v", series, time.UnixMilli(t).UTC().Format("2006-01-02T15:04:05.999"), v))
		}
		for i := x.From; i < x.To; i++ {
			add(b.T[i], b.V[i])
		}
		for _, h := range b.Hist[x.HFrom:x.HTo] {
			add(h.T, h.FH)
		}
	}
	return nil
}

// readAll returns the sorted samples, the notes, and both fatal errors and skipped lines.
func readAll(text io.Reader, format ingest.Format, o Options) (got samples, notes []string, err error) {
	var overwrites Overwrites
	defer overwrites.Close()
	o.Observe = overwrites.Add
	r, err := Open(text, format, &o)
	if err != nil {
		return nil, nil, err
	}
	for last := false; !last && err == nil; {
		last, _, err = r.ReadPart(got.add)
	}
	slices.Sort(got)
	return got, r.Notes(), errors.Join(err, r.Err(), overwrites.Check())
}

func TestDetect(t *testing.T) {
	for text, want := range map[string]ingest.Format{
		"time,a\n1700000000,1\n":                                CSV,
		"Report 2024\n\ntime;a\n1700000000;1,5\n":               CSV,
		"time\ta\n1700000000\t1\n":                              CSV,
		"time,\"up{a=\"\"b\"\", c=\"\"d\"\"}\"\n1,2\n":          CSV,
		"# INFLUXDB EXPORT: 1677\n# DDL\nCREATE DATABASE a":     ingest.LineProtocol,
		"cpu,host=a\\ b idle=1,user=2i 1700000000\n":            ingest.LineProtocol,
		"# comment\nlog text=\"a,b\"\n":                         ingest.LineProtocol,
		"up{a=\"b c=1\",d=\"e\"} 1\nb{a=\"1\",b=\"2\"} 2\n":     "",
		"up\t1\t1700000000000\nup\t2\t1700000001000\n":          "",
		"a 1 1700000000 # {b=\"c\",d=\"e\"} 1\n# EOF\n":         "",
		"{\"metric\":{},\"values\":[1,2]}\n{\"a\":1,\"b\":2}\n": "",
		"": "",
	} {
		require.Equal(t, want, Detect("-", []byte(text)), text)
	}
	require.Equal(t, CSV, Detect("a.CSV.gz", []byte("time,a\n")))
}

func TestDecode(t *testing.T) {
	for _, name := range []string{"windows-1252", "CP1252", "latin1", "ISO-8859-15"} {
		r, err := Decode(strings.NewReader("\xb0C"), name)
		require.NoError(t, err)
		require.NoError(t, iotest.TestReader(r, []byte("°C")))
	}
	_, err := Decode(nil, "shift-jis")
	require.ErrorContains(t, err, "--encoding")
}

// TestSkippedParts checks that skipping any number of parts leaves exactly the samples of the others,
// also if a part ends in a string field or in a repeated hour.
func TestSkippedParts(t *testing.T) {
	for format, text := range map[ingest.Format]string{
		CSV:                 "time,a\n2024-10-27 01:30,1\n2024-10-27 02:00,2\n2024-10-27 02:30,3\n2024-10-27 02:00,4\n2024-10-27 02:30,5\n2024-10-27 03:00,6\n",
		ingest.LineProtocol: "# CONTEXT-DATABASE:a\nm v=1 1700000000\nm s=\"\nm v=9 1700000009\n\",v=2 1700000001\n# CONTEXT-DATABASE:b\nm v=3 1700000002\n",
	} {
		o := Options{Timezone: "Europe/Berlin", PartBytes: 1}
		read := func(skip int) (parts []samples) {
			r, err := Open(strings.NewReader(text), format, &o)
			require.NoError(t, err)
			for last, complete := false, false; !last; {
				var part samples
				emit := part.add
				if len(parts) < skip {
					emit = nil
				}
				last, complete, err = r.ReadPart(emit)
				require.NoError(t, err)
				require.True(t, complete)
				parts = append(parts, part)
			}
			return parts
		}
		all := read(0)
		require.Greater(t, len(all), 4)
		for skip := range all {
			require.Equal(t, all[skip:], read(skip)[skip:])
		}
	}
}

func TestPartWithInvalidLineIsIncomplete(t *testing.T) {
	r, err := Open(strings.NewReader("m v=1 1700000000\nm v=x 1700000001\nm v=3 1700000002\n"), ingest.LineProtocol, &Options{PartBytes: 1})
	require.NoError(t, err)
	for _, want := range []bool{true, false, true} {
		_, complete, err := r.ReadPart(new(samples).add)
		require.NoError(t, err)
		require.Equal(t, want, complete)
	}
}

// TestReadError checks that a line that is cut off by a read error is not imported with a shorter number.
func TestReadError(t *testing.T) {
	padding := strings.Repeat("\n", HeadBytes)
	for format, text := range map[ingest.Format]string{
		CSV:                 "time,m\n1700000000,1\n" + padding + "1700000001,12",
		ingest.LineProtocol: "m value=1 1700000000\n" + padding + "m value=12",
	} {
		got, _, err := readAll(io.MultiReader(strings.NewReader(text), iotest.ErrReader(io.ErrUnexpectedEOF)), format, Options{})
		require.ErrorIs(t, err, io.ErrUnexpectedEOF)
		require.Equal(t, samples{"m 2023-11-14T22:13:20 1"}, got)
	}
}

func TestLongRecord(t *testing.T) {
	rest := strings.Repeat("xxxxxxxxxxxxxxx\n", maxRecordBytes/8)
	for format, text := range map[ingest.Format]string{CSV: "time,m\n1700000000,1\n\"", ingest.LineProtocol: "m v=1 1700000000\nm s=\""} {
		_, _, err := readAll(strings.NewReader(text+rest), format, Options{})
		require.ErrorIs(t, err, errLongRecord)
	}
}

func TestBufferIsBounded(t *testing.T) {
	emitted := 0
	b := buffer{emit: func(batch *model.Batch) error { emitted += len(batch.T); return nil }}
	key := bytes.Repeat([]byte("k"), 1<<16)
	for i := range 2 * bufferBytes / len(key) {
		require.NoError(t, b.add(fmt.Append(key, i), 0, sample{}))
		require.LessOrEqual(t, (i+1-emitted)*len(key), bufferBytes)
	}
}
