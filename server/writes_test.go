package server

import (
	"context"
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"fmt"
	"testing"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"
	"golang.org/x/crypto/bcrypt"

	"github.com/strandline-db/strandline/server/auth"
	"github.com/strandline-db/strandline/server/ingest"
	"github.com/strandline-db/strandline/server/quota"
	"github.com/strandline-db/strandline/shard/model"
)

// outcomeStore rejects the series of a batch that has two, and fails for a batch that has three.
type outcomeStore struct{}

func (outcomeStore) Append(_ context.Context, b *model.Batch) (model.AppendResult, error) {
	switch len(b.Series) {
	case 2:
		return model.AppendResult{Rejected: []model.Rejection{{Series: 0, Err: model.ErrTooOld}, {Series: 1, Err: model.ErrTooOld}}}, nil
	case 3:
		return model.AppendResult{}, model.ErrUnavailable
	}
	return model.AppendResult{Samples: 1}, nil
}

// writeCounts returns strandline_write_requests_total by "credential outcome".
func writeCounts(t *testing.T, reg prometheus.Gatherer) map[string]float64 {
	families, err := reg.Gather()
	require.NoError(t, err)

	counts := map[string]float64{}
	for _, f := range families {
		if f.GetName() != "strandline_write_requests_total" {
			continue
		}
		for _, m := range f.GetMetric() {
			counts[m.GetLabel()[0].GetValue()+" "+m.GetLabel()[1].GetValue()] = m.GetCounter().GetValue()
		}
	}
	return counts
}

func TestEveryWriteIsCountedOnce(t *testing.T) {
	token := func(name string, role auth.Role, limits quota.Limits) auth.Token {
		sum := sha256.Sum256([]byte(name))
		return auth.Token{Name: name, Hash: hex.EncodeToString(sum[:]), Role: role, Limits: limits}
	}
	hash, err := bcrypt.GenerateFromPassword([]byte("secret"), bcrypt.MinCost)
	require.NoError(t, err)
	previous, err := auth.New(&auth.Options{Tokens: []auth.Token{token("removed", auth.Write, quota.Limits{})}})
	require.NoError(t, err)
	a, err := auth.New(&auth.Options{
		Previous: previous,
		Users:    []auth.User{{Name: "user", Hash: string(hash), Role: auth.Write}},
		Tokens: []auth.Token{token("writer", auth.Write, quota.Limits{}), token("reader", auth.Read, quota.Limits{}),
			token("limited", auth.Write, quota.Limits{Requests: 0.001})},
	})
	require.NoError(t, err)

	in, err := ingest.New(outcomeStore{}, nil)
	require.NoError(t, err)
	reg := prometheus.NewRegistry()
	s, err := New(&Options{Auth: a, Features: []Feature{in}, MaxBody: 100, Registerer: reg})
	require.NoError(t, err)
	require.NoError(t, s.MountFeatures(nil))
	addr := listening(t, s)

	want := map[string]float64{}
	send := func(request, authorization, header, body string, status int, counted string) {
		t.Helper()
		conn := dial(t, addr)
		_, err := fmt.Fprintf(conn, "%s HTTP/1.1\r\nHost: x\r\nAuthorization: %s\r\n%sContent-Length: %d\r\n\r\n%s", request, authorization, header, len(body), body)
		require.NoError(t, err)
		res, text, err := answerOn(conn)
		require.NoError(t, err)
		require.Equal(t, status, res.StatusCode, text)

		if counted != "" {
			want[counted]++
		}
		require.Equal(t, want, writeCounts(t, reg))
	}
	basic := func(credentials string) string {
		return "Basic " + base64.StdEncoding.EncodeToString([]byte(credentials))
	}
	const text, remoteWrite = "POST /api/v1/import", "X-Prometheus-Remote-Write-Version: 0.1.0\r\n"
	const protobuf = "Content-Type: application/x-protobuf\r\n"

	send(text, "Bearer writer", "", "a 1\n", 204, "writer stored")
	send(text, "Bearer writer", "", "a 1\nb 1\n", 400, "writer partial")
	send(text, "Bearer writer", "", "a 1\nb 1\nc 1\n", 503, "writer unavailable")
	send(text, "Bearer writer", "", string(make([]byte, 101)), 413, "writer too_large")
	send("POST /api/v1/write", "Bearer writer", "Content-Encoding: br\r\n", "x", 415, "writer unsupported")
	send("POST /api/v1/write", "Bearer writer", "", "\xff", 400, "writer invalid")
	send("GET /api/v1/write", "Bearer writer", remoteWrite, "", 405, "writer wrong_url")
	send("POST /api/v1/wrote", "Bearer writer", remoteWrite, "", 404, "writer wrong_url")
	send("POST /v1/metrics/v1/metrics", "Bearer writer", protobuf, "", 404, "writer wrong_url")
	send("POST /v1/metrics/v1/metrics", "Bearer unknown", protobuf, "", 404, " wrong_url")

	send(text, "Bearer reader", "", "", 403, "reader forbidden")
	send(text, "Bearer removed", "", "", 503, "removed unauthorized")
	send(text, "Bearer unknown", "", "", 401, " unauthorized")
	send(text, basic("nobody:wrong"), "", "", 401, " unauthorized")
	send(text, basic("user:wrong"), "", "", 401, "user unauthorized")
	send(text, "Bearer limited", "", "a 1\n", 204, "limited stored")
	send(text, "Bearer limited", "", "", 503, "limited quota")

	// These are not writes.
	send("GET /api/v1/write", "Bearer unknown", "", "", 401, "")
	send("POST /v1/traces", "Bearer writer", protobuf, "", 404, "")
	send("POST /cgi-bin/login", "", "", "", 404, "")
}
