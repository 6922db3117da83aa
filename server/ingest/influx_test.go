package ingest

import (
	"net/url"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/valyala/fasthttp"

	"github.com/strandline-db/strandline/server/internal/routing/routingtest"
	"github.com/strandline-db/strandline/shard/model"
)

// call sends a request, such as "POST /write", to the text endpoints. headers are names and values.
func call(t *testing.T, h *Handler, request, body string, headers ...string) *fasthttp.Response {
	t.Helper()
	method, uri, _ := strings.Cut(request, " ")
	ctx := &fasthttp.RequestCtx{}
	ctx.Request.Header.SetMethod(method)
	ctx.Request.SetRequestURI(uri)
	ctx.Request.SetBodyString(body)
	for i := 0; i < len(headers); i += 2 {
		ctx.Request.Header.Set(headers[i], headers[i+1])
	}
	require.True(t, routingtest.Serve(ctx, h), request)
	return &ctx.Response
}

// TestInfluxNaming also checks that a client can reproduce the series with ParseInflux and the header.
func TestInfluxNaming(t *testing.T) {
	const body = "W value=1,max=2\nV,bucket=own value=3\n"
	for naming, want := range map[InfluxNaming][]string{
		{}:                  {`{__name__="W", db="d"}`, `{__name__="W_max", db="d"}`, `{__name__="V", bucket="own", db="d"}`},
		{ValueSuffix: true}: {`{__name__="W_value", db="d"}`, `{__name__="W_max", db="d"}`, `{__name__="V_value", bucket="own", db="d"}`},
		{PolicyLabel: true}: {`{__name__="W", db="d", rp="r"}`, `{__name__="W_max", db="d", rp="r"}`, `{__name__="V", bucket="own", db="d", rp="r"}`},
		{BucketLabel: true}: {`{__name__="W", bucket="b", db="d"}`, `{__name__="W_max", bucket="b", db="d"}`, `{__name__="V", bucket="own", db="d"}`},
	} {
		server, client := &recorder{}, &recorder{}
		res := call(t, newHandler(t, server, &Options{Naming: fixedNaming{influx: naming}}), "POST /api/v2/write?bucket=b&db=d&rp=r", body)
		require.Equal(t, 204, res.StatusCode())
		require.Equal(t, want, server.series())

		reported := ParseInfluxNaming(string(res.Header.Peek(HeaderInfluxNaming)))
		require.NoError(t, ParseInflux(strings.NewReader(body), TextOptions{DB: "d", Bucket: "b", Policy: "r"}, reported, func(b *model.Batch) error {
			_, err := client.Append(t.Context(), b)
			return err
		}))
		require.Equal(t, want, client.series())
	}
}

func TestWrongPrecisionIsNamed(t *testing.T) {
	timestamps := map[string]string{"s": "1700000000", "ms": "1700000000000", "us": "1700000000000000", "ns": "1700000000000000000"}
	for actual, timestamp := range timestamps {
		for _, declared := range []string{"ns", "us", "ms", "s", "m", "h"} {
			s := &recorder{}
			code, text := send(newHandler(t, s, nil), "/write?precision="+declared, "cpu value=1 "+timestamp)
			if declared == actual {
				require.Equal(t, 204, code, text)
				require.Equal(t, []int64{1700000000000}, s.batches[0].T)
				continue
			}
			require.Equal(t, 400, code)
			require.Contains(t, text, "wrong precision: expected "+declared+", but it looks like "+actual+"; set the precision to "+actual)
			require.Empty(t, s.batches)
		}
	}
}

func TestImplausibleTimestamps(t *testing.T) {
	for _, c := range []struct {
		n    int64
		unit time.Duration
		ms   int64
	}{{0, time.Nanosecond, 0}, {1e9, time.Nanosecond, 1000}, {-1700000000, time.Second, -1700000000000}, {1700000000 / 3600, time.Hour, 1699999200000}} {
		ms, err := toMilliseconds(c.n, c.unit, plausibleTimes())
		require.NoError(t, err)
		require.Equal(t, c.ms, ms)
	}
	for _, unit := range []time.Duration{time.Microsecond, time.Millisecond, time.Hour} {
		_, err := toMilliseconds(9e18, unit, plausibleTimes())
		require.ErrorContains(t, err, "out of range")
	}
}

func TestShowDatabases(t *testing.T) {
	h := newHandler(t, &recorder{}, nil)
	show := func(want string) {
		t.Helper()
		require.JSONEq(t, `{"results":[{"statement_id":0,"series":[{"name":"databases","columns":["name"],"values":`+want+`}]}]}`,
			string(call(t, h, "GET /query?q=show++DATABASES%3B", "").Body()))
	}
	show(`[]`)
	call(t, h, "POST /write?db=written", "m value=1")
	call(t, h, "GET /query?q=SHOW+DATABASES&db=selected", "")
	for _, q := range []string{`CREATE DATABASE "my db" WITH DURATION 1d`, "create database if not exists plain;"} {
		res := call(t, h, "POST /query", "q="+url.QueryEscape(q), "Content-Type", "application/x-www-form-urlencoded")
		require.JSONEq(t, `{"results":[{"statement_id":0}]}`, string(res.Body()))
	}
	for _, q := range []string{"", "SELECT * FROM m", "DROP DATABASE plain", "SHOW DATABASES; SELECT 1", "CREATE DATABASE"} {
		require.Equal(t, 400, call(t, h, "GET /query?q="+url.QueryEscape(q), "").StatusCode(), q)
	}
	show(`[["my db"],["plain"],["selected"],["written"]]`)

	for i := range 2 * maxDatabases {
		h.databases.add("", strconv.Itoa(i))
	}
	require.LessOrEqual(t, len(h.databases.list("").Values), maxDatabases)
}

func TestPrecisionOfEachPath(t *testing.T) {
	timestamps := map[string]string{"second": "1700000000", "millisecond": "1700000000000", "microsecond": "1700000000000000", "nanosecond": "1700000000000000000"}
	for precision, timestamp := range timestamps {
		for _, uri := range []string{
			"/api/v3/write_lp?db=d&org=&no_sync=true&accept_partial=false&precision=" + precision,
			"/api/v3/write_lp?db=d", "/influx/write?db=d&precision=", "/influx/api/v2/write?db=d", "/write?db=d&precision=auto",
		} {
			s := &recorder{}
			code, text := send(newHandler(t, s, nil), uri, "cpu value=1 "+timestamp)
			require.Equal(t, 204, code, "%s: %s", uri, text)
			require.Equal(t, []string{`{__name__="cpu", db="d"}`}, s.series())
			require.Equal(t, []int64{1700000000000}, s.batches[0].T, uri)
		}
	}
}

func TestInvalidLineOnEachPath(t *testing.T) {
	for uri, c := range map[string]struct {
		field  string
		stored int
	}{
		"/api/v3/write_lp": {`"error":"failed`, 1}, "/api/v3/write_lp?accept_partial=false": {`"error":"nothing was stored`, 0},
		"/influx/write": {`"error":"failed`, 1}, "/influx/api/v2/write": {`"message":"failed`, 1},
	} {
		s := &recorder{}
		code, text := send(newHandler(t, s, nil), uri, "m v=1\nm v=\n")
		require.Equal(t, 400, code)
		require.Contains(t, text, c.field, uri)
		require.Len(t, s.series(), c.stored, uri)
	}
}
