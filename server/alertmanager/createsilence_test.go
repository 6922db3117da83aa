package alertmanager_test

import (
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// silenceStore is an Alertmanager that stores silences.
type silenceStore struct {
	mu       sync.Mutex
	silences []map[string]any
	// losesResponses closes the connection after it has stored a silence. hidesSilences lists none.
	losesResponses, hidesSilences bool
}

func (s *silenceStore) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	s.mu.Lock()
	defer s.mu.Unlock()

	var one map[string]any
	switch {
	case json.NewDecoder(r.Body).Decode(&one) == nil:
		one["id"] = fmt.Sprint(len(s.silences) + 1)
		one["status"] = map[string]string{"state": "active"}
		s.silences = append(s.silences, one)
		if s.losesResponses {
			panic(http.ErrAbortHandler)
		}
		fmt.Fprintf(w, `{"silenceID": %q}`, one["id"])
	case s.hidesSilences:
		fmt.Fprint(w, "[]")
	default:
		_ = json.NewEncoder(w).Encode(s.silences) // The test fails without the response.
	}
}

func silenceStartingAt(start time.Time) string {
	return strings.Replace(validSilence, "{", fmt.Sprintf(`{"startsAt": %q, `, start.Format(time.RFC3339)), 1)
}

func TestRepeatedSilenceIsCreatedOnce(t *testing.T) {
	url := serveFunc(t, new(silenceStore).ServeHTTP)
	now := time.Now()
	first := silenceStartingAt(now)
	for _, c := range []struct{ request, id string }{
		{first, "1"},
		{first, "1"},
		{strings.Replace(first, `"A"`, `"B"`, 1), "2"},
		{strings.Replace(first, "2h", "3h", 1), "3"},
		{strings.Replace(first, "ann", "bob", 1), "4"},
		{strings.Replace(first, "deploy", "restart", 1), "5"},
		{strings.Replace(silenceStartingAt(now.Add(time.Hour)), "2h", "1h", 1), "6"}, // the same end
		{first, "1"},
	} {
		code, body := callSilences(t, "POST", "", c.request, url)
		require.Equal(t, http.StatusCreated, code, body)
		require.Contains(t, body, `"ids":["`+c.id+`"]`, c.request)
	}
}

func TestSilenceWithLostResponse(t *testing.T) {
	request := silenceStartingAt(time.Now())
	code, body := callSilences(t, "POST", "", request, serveFunc(t, (&silenceStore{losesResponses: true}).ServeHTTP))
	require.Equal(t, http.StatusCreated, code, body)

	late := &silenceStore{losesResponses: true, hidesSilences: true}
	url := serveFunc(t, late.ServeHTTP)
	code, body = callSilences(t, "POST", "", request, url)
	require.Equal(t, http.StatusBadGateway, code)
	require.Contains(t, body, "may still appear")
	require.NotContains(t, body, "failed")

	late.mu.Lock()
	late.hidesSilences = false
	late.mu.Unlock()
	code, body = callSilences(t, "POST", "", request, url)
	require.Equal(t, http.StatusCreated, code, body)
	require.Contains(t, body, `"ids":["1"]`)
}
