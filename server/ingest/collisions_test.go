package ingest

import (
	"bytes"
	"context"
	"fmt"
	"log/slog"
	"strings"
	"testing"

	"github.com/golang/snappy"
	"github.com/prometheus/client_golang/prometheus/testutil"
	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/shard/model"
)

func TestCollidingSeriesAreReported(t *testing.T) {
	line := func(host string, times ...int) string {
		list := strings.ReplaceAll(fmt.Sprint(times), " ", ",")
		return fmt.Sprintf(`{"metric":{"__name__":"m","host":%q},"values":%s,"timestamps":%[2]s}`+"\n", host, list)
	}
	const merged, duplicate = "different series of the request become one", "occurs more than once"
	for _, c := range []struct{ path, body, message string }{
		{"/metrics/job/a/host/x", "m{host=\"a\"} 1\nother 1\nm{host=\"b\"} 2\n", duplicate},
		{"/metrics/job/a", "m{job=\"a\"} 1\nm 1\n", duplicate},
		{"/metrics/job/a", "m 1\nm 2\n", duplicate},
		{"/metrics/job/a", "m 1 1700000000000\nm 2 1700000001000\npush_time_seconds 1\n", ""},
		{"/api/v1/import?extra_label=host=x", "m{host=\"a\"} 1\nm{host=\"b\"} 2\n", merged},
		{"/api/v1/import?extra_label=host=", line("a", 1, 3) + line("a", 5) + line("b", 2), merged},
		{"/api/v1/import?extra_label=host=", line("a", 1, 3) + line("a", 3) + line("b", 4, 5), ""},
		{"/write", "disk io_read=1\ndisk_io read=2\n", merged},
		{"/write", "m,__name__=a v=1\nm,__name__=b v=2\n", merged},
		{"/write?db=d", "m,db=d v=1\nm v=2\n", merged},
		{"/write?db=d", "m,a=1,b=2 v=1\nm,b=2,a=1 v=2\n", ""},
	} {
		s := &recorder{}
		res := call(t, newHandler(t, s, nil), "POST "+c.path, c.body)
		require.Equal(t, c.message != "", res.StatusCode() == 400, "%s %s: %s", c.path, c.body, res.Body())
		require.Contains(t, string(res.Body()), c.message)
		require.Equal(t, c.message == duplicate, len(s.batches) == 0, "only a push fails completely")
	}
}

func TestUnknownJSONFieldsAreRejected(t *testing.T) {
	const valid = `{"metric":{"__name__":"m","tags":"{\":"},"values":[1],"timestamps":[1]`
	code, text := send(newHandler(t, &recorder{}, nil), "/api/v1/import", valid+"}")
	require.Equal(t, 204, code, text)
	code, text = send(newHandler(t, &recorder{}, nil), "/api/v1/import", valid+`,"tags":{"host":"a"}}`)
	require.Equal(t, 400, code)
	require.Contains(t, text, `unknown field "tags"`)
}

func TestOtherProtobufIsRejected(t *testing.T) {
	c := serve(t, &store{}, nil)
	require.Equal(t, 400, post(t, c, typeV1, "snappy", snappy.Encode(nil, []byte("\x32\x01x"))).code)
	require.Equal(t, 204, post(t, c, typeV1, "snappy", snappy.Encode(nil, nil)).code)
	require.Equal(t, 204, post(t, c, typeV2, "snappy", snappy.Encode(nil, []byte("\x22\x00"))).code)
}

func TestStringFieldsAreReported(t *testing.T) {
	var log bytes.Buffer
	s := &recorder{}
	h := newHandler(t, s, &Options{Logger: slog.New(slog.NewTextHandler(&log, nil))})
	res := call(t, h, "POST /write", "m state=\"on\",v=1\nm note=\"x\"\n")
	require.Equal(t, 204, res.StatusCode())
	require.Equal(t, []string{`{__name__="m_v"}`}, s.series())
	require.Equal(t, "2", string(res.Header.Peek(headerStringFields)))
	require.EqualValues(t, 2, testutil.ToFloat64(h.metrics.stringFields))
	require.Contains(t, log.String(), "field=state")
}

type discardingStore struct{}

func (discardingStore) Append(_ context.Context, b *model.Batch) (model.AppendResult, error) {
	return model.AppendResult{Samples: len(b.T)}, nil
}
