package standby

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/cmd/strandline/internal/condition"
	"github.com/strandline-db/strandline/server/config"
)

func TestRejectingPeerIsNotReportedAsDown(t *testing.T) {
	const fromAPI = `{"status":"error","errorType":"some","error":"the reason"}`
	for name, c := range map[string]struct {
		status          int
		body, tokenFile string
		remedy          string // empty if the peer may be down
	}{
		"unknown token":         {status: http.StatusUnauthorized, remedy: "the same standby-token-file"},
		"wrong secret":          {status: http.StatusForbidden, body: fromAPI, remedy: "the reason"},
		"wrong path":            {status: http.StatusNotFound, body: fromAPI, remedy: "check the URL"},
		"other protocol":        {status: http.StatusOK, body: `{"status":"success","data":{}}`, remedy: "run the same release"},
		"missing token file":    {tokenFile: filepath.Join(t.TempDir(), "missing"), remedy: "standby-token-file"},
		"proxy without backend": {status: http.StatusNotFound, body: "404 page not found"},
		"unavailable":           {status: http.StatusServiceUnavailable, body: fromAPI},
	} {
		for role, ifDown := range map[Role]*condition.Condition{Standby: condition.PrimaryUnreachable, Primary: condition.RemoteWriteBehind} {
			t.Run(name+" on the "+string(role), func(t *testing.T) {
				other := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
					w.WriteHeader(c.status)
					_, _ = w.Write([]byte(c.body))
				}))
				defer other.Close()
				s := newPairedService(t)
				require.NoError(t, s.update(t.Context(), func(own state) state {
					own.Role = role
					return own
				}))
				peer, err := newPeerClient(other.URL, config.Standby{TokenFile: c.tokenFile}, nil, func() identity { return s.view.Load().identity })
				require.NoError(t, err)
				s.peer = peer
				for range unreachableAfter {
					s.poll(t.Context())
				}

				problems := s.Problems()
				require.Len(t, problems, 1)
				if c.remedy == "" {
					require.Equal(t, ifDown, problems[0].Condition())
					return
				}
				require.Equal(t, condition.StandbyStopped, problems[0].Condition())
				require.Contains(t, problems[0].Text(), c.remedy)
				require.NotContains(t, problems[0].Text(), "promote")
			})
		}
	}
}

// TestOutdatedPeerIsRejected uses the fields by which the reports of the releases differ.
func TestOutdatedPeerIsRejected(t *testing.T) {
	const remedy = "upgrade that side to 0.8.0 first"
	for name, c := range map[string]struct {
		role     Role
		fields   string
		outdated bool
	}{
		"primary of 0.6.0": {Primary, ``, true},
		"standby of 0.6.0": {Standby, ``, true},
		"standby of 0.7.0": {Standby, `,"acceptsLost":true`, true},
		"primary of 0.8.0": {Primary, `,"acceptsLost":true`, false},
		"demoted of 0.8.0": {Demoted, `,"acceptsLost":true`, false},
		"standby of 0.8.0": {Standby, `,"acceptsLost":true,"completeUntil":0`, false},
	} {
		t.Run(name, func(t *testing.T) {
			text := fmt.Sprintf(`{"version":1,"id":"peer","role":%q%s}`, c.role, c.fields)
			other := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
				fmt.Fprintf(w, `{"status":"success","data":%s}`, text)
			}))
			defer other.Close()

			s := newPairedService(t)
			require.NoError(t, s.update(t.Context(), func(own state) state {
				own.Dialed = "peer"
				if c.role == Primary {
					own.Role = Standby
				}
				return own
			}))
			peer, err := newPeerClient(other.URL, config.Standby{}, nil, func() identity { return s.view.Load().identity })
			require.NoError(t, err)
			s.peer = peer
			s.contact.Store(&contact{peer: report{identity: identity{ID: "peer"}}}) // as if it had been accepted before
			s.poll(t.Context())

			_, messageErr := decodeMessage([]byte(`{"from":` + text + `}`))
			request, err := http.NewRequestWithContext(t.Context(), http.MethodPost, other.URL, nil)
			require.NoError(t, err)
			response, sendErr := sampleClient{s}.Do(request)
			if !c.outdated {
				require.NoError(t, s.contact.Load().err)
				require.NoError(t, messageErr)
				require.NoError(t, sendErr)
				require.NoError(t, response.Body.Close())
				return
			}

			_, receiveErr := s.admitSamples(identity{ID: "peer", Role: c.role}, backlogWait)
			for _, err := range []error{messageErr, sendErr, receiveErr} {
				require.ErrorContains(t, err, remedy)
			}
			problems := s.Problems()
			require.Len(t, problems, 1)
			require.Equal(t, condition.StandbyStopped, problems[0].Condition())
			require.Contains(t, problems[0].Text(), remedy)
		})
	}
}

// TestOwnReportsAreAccepted also checks the fields that release 0.8.0 requires.
func TestOwnReportsAreAccepted(t *testing.T) {
	p := newManualPair(t)
	for _, s := range []*Service{p.primary, p.standby} {
		body, err := json.Marshal(message{From: s.report()})
		require.NoError(t, err)
		require.Contains(t, string(body), `"acceptsLost":true`)
		_, err = decodeMessage(body)
		require.NoError(t, err)
	}
}
