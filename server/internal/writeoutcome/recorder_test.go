package writeoutcome

import (
	"fmt"
	"net"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus/testutil"
	"github.com/stretchr/testify/require"
	"github.com/valyala/fasthttp"
)

// request returns a request from an address. headers are pairs of a name and a value.
func request(address string, headers ...string) *fasthttp.RequestCtx {
	var req fasthttp.Request
	for i := 0; i < len(headers); i += 2 {
		req.Header.Set(headers[i], headers[i+1])
	}

	rc := &fasthttp.RequestCtx{}
	rc.Init(&req, &net.TCPAddr{IP: net.ParseIP(address)}, nil)
	return rc
}

func remoteWrite(address string) *fasthttp.RequestCtx {
	return request(address, "X-Prometheus-Remote-Write-Version", "0.1.0", "User-Agent", "Prometheus/3.16.0")
}

// repeat calls send n times, and waits for the interval between the calls.
func repeat(n int, interval time.Duration, send func(i int)) {
	for i := range n {
		if i > 0 {
			time.Sleep(interval)
		}
		send(i)
	}
}

func reportedKeys(r *Recorder) (keys []senderKey) {
	for _, s := range r.Senders() {
		keys = append(keys, s.key)
	}
	return keys
}

func TestSenderIsReportedWhileItIsRejected(t *testing.T) {
	for _, c := range []struct {
		interval time.Duration
		requests int
		quiet    time.Duration
	}{
		{time.Second, 91, 2 * time.Minute},
		{time.Minute, 3, 5 * time.Minute},
		{10 * time.Minute, 3, 15 * time.Minute},
	} {
		t.Run(c.interval.String(), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				r := New()
				repeat(c.requests, c.interval, func(int) {
					require.Empty(t, r.Senders())
					r.Record(remoteWrite("192.0.2.1"), "prometheus", Unauthorized)
					r.Record(remoteWrite("192.0.2.1"), "prometheus", Stored) // another sender behind the same proxy
				})
				want := []senderKey{{"prometheus", "192.0.2.1", Unauthorized}}
				require.Equal(t, want, reportedKeys(r))

				time.Sleep(c.quiet)
				require.Equal(t, want, reportedKeys(r))
				time.Sleep(time.Second)
				require.Empty(t, r.Senders())

				r.Record(remoteWrite("192.0.2.1"), "prometheus", Unauthorized)
				require.Empty(t, r.Senders(), "one more request must not revive the report")
			})
		})
	}
}

func TestOnlyMetricsClientsAreReported(t *testing.T) {
	for name, c := range map[string]struct {
		headers    []string
		credential string
		outcome    Outcome
		reported   bool
	}{
		"scanner":                 {headers: []string{"User-Agent", "Mozilla/5.0 zgrab/0.x"}, outcome: Unauthorized},
		"scanner, open server":    {headers: []string{"Content-Type", "application/json"}, outcome: Invalid},
		"scanner with a password": {headers: []string{"Authorization", "Basic YWRtaW46YWRtaW4="}, outcome: Unauthorized},
		"script with a token":     {headers: []string{"Authorization", "Bearer unknown"}, outcome: Unauthorized, reported: true},
		"client certificate":      {credential: "agent", outcome: Forbidden, reported: true},
		"OTLP":                    {headers: []string{"Content-Type", "application/x-protobuf"}, outcome: Unauthorized, reported: true},
		"Telegraf":                {headers: []string{"User-Agent", "Telegraf/1.36"}, outcome: TooLarge, reported: true},
		"Pushgateway client":      {headers: []string{"Content-Type", "text/plain; version=0.0.4"}, outcome: Invalid, reported: true},
		"the server is the cause": {credential: "agent", outcome: Unavailable},
		"import":                  {credential: "agent", outcome: Deferred},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				r := New()
				repeat(1000, time.Second, func(int) { r.Record(request("192.0.2.1", c.headers...), c.credential, c.outcome) })
				require.Equal(t, c.reported, len(r.Senders()) == 1)
				require.Equal(t, 1000.0, testutil.ToFloat64(r.requests.WithLabelValues(c.credential, string(c.outcome))))
			})
		})
	}
}

func TestScriptIsReportedAfterTenAttempts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := New()
		repeat(reportAfter, time.Minute, func(int) {
			require.Empty(t, r.Senders())
			r.Record(request("192.0.2.1", "User-Agent", "curl/8"), "reader", Forbidden)
		})
		require.Len(t, r.Senders(), 1)
	})
}

func TestScriptWithRemovedTokenIsReportedAfterThreeAttempts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := New()
		repeat(3, time.Minute, func(int) {
			require.Empty(t, r.Senders())
			r.Record(request("192.0.2.1", "Authorization", "Bearer removed"), "job", Unauthorized)
			r.Record(request("192.0.2.2", "Authorization", "Bearer mistyped"), "", Unauthorized)
			r.Record(request("192.0.2.3", "Authorization", "Basic YWRtaW46YWRtaW4="), "admin", Unauthorized)
		})
		require.Equal(t, []senderKey{{"job", "192.0.2.1", Unauthorized}}, reportedKeys(r))
	})
}

func TestBurstIsNotReported(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := New()
		repeat(6000, 10*time.Millisecond, func(int) { r.Record(remoteWrite("192.0.2.1"), "", Unauthorized) })
		repeat(20, 16*time.Minute, func(int) {
			r.Record(remoteWrite("192.0.2.1"), "", Unauthorized)
			require.Empty(t, r.Senders())
		})
	})
}

func TestSenderIsNamed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := New()
		repeat(10, period, func(int) {
			r.Record(request("192.0.2.1", "X-Forwarded-For", "198.51.100.7, 192.0.2.9", "User-Agent", "vmagent"), "shop", TooLarge)
			r.Record(request("192.0.2.1", "X-Forwarded-For", "<script>", "Authorization", "Bearer x"), "", Unauthorized)
		})

		require.NoError(t, testutil.CollectAndCompare(r, strings.NewReader(`
# HELP strandline_write_sender_rejected_seconds Time for which the write requests of a sender have repeatedly had an outcome that the sender or its quota causes.
# TYPE strandline_write_sender_rejected_seconds gauge
strandline_write_sender_rejected_seconds{address="192.0.2.1",credential="",outcome="unauthorized"} 90
strandline_write_sender_rejected_seconds{address="198.51.100.7",credential="shop",outcome="too_large"} 90
`), "strandline_write_sender_rejected_seconds"))
		require.Equal(t, `10 write requests from 198.51.100.7 with the credential "shop" (User-Agent "vmagent") have failed, because the requests are too large.`,
			r.Senders()[1].String())
	})
}

func TestLimitsHideNoCredential(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := New()
		repeat(2*reportAfter, period, func(int) {
			for host := range 2 * maxStreaks {
				r.Record(remoteWrite(fmt.Sprintf("2001:db8::%x", host+1)), "fleet", Unauthorized)
			}
			r.Record(remoteWrite("192.0.2.1"), "late", Forbidden)
		})

		keys := reportedKeys(r)
		require.Len(t, keys, maxAddresses+1)
		require.Equal(t, senderKey{credential: "late", outcome: Forbidden}, keys[maxAddresses])
		require.Len(t, r.mu.streaks, maxStreaks+1)

		time.Sleep(minQuiet + time.Second)
		require.Empty(t, r.Senders())
		require.Empty(t, r.mu.streaks)
	})
}

func TestSenderWithChangingAddresses(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := New()
		repeat(2*reportAfter, time.Minute, func(i int) {
			require.Empty(t, r.Senders())
			r.Record(remoteWrite(fmt.Sprint("192.0.2.", i+1)), "jobs", Unauthorized)
		})
		require.Equal(t, []senderKey{{credential: "jobs", outcome: Unauthorized}}, reportedKeys(r))
	})
}

func TestCredentialLabelIsBounded(t *testing.T) {
	r := New()
	for i := range 3 * maxCredentials {
		r.Record(remoteWrite("192.0.2.1"), fmt.Sprint("subject\xff", i), Stored)
	}

	require.Equal(t, maxCredentials+1, testutil.CollectAndCount(r))
	require.Equal(t, 2.0*maxCredentials, testutil.ToFloat64(r.requests.WithLabelValues(otherCredentials, string(Stored))))
}
