package e2e

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"time"

	"github.com/stretchr/testify/require"
)

// The name of a sender's token, and its secrets before and after a rotation.
const (
	rotatedName = "rotated"
	oldToken    = "the-token-before-the-rotation"
	newToken    = "the-token-after-the-rotation"
)

func (d *deployment) tokenFile() string { return filepath.Join(d.dir, "sender.tokens") }

// setTokens replaces the token file of all nodes.
func (d *deployment) setTokens(tokens ...string) {
	write(d.t, d.tokenFile()+".new", strings.Join(tokens, "\n")+"\n")
	require.NoError(d.t, os.Rename(d.tokenFile()+".new", d.tokenFile()))
}

// missRotation rotates a token as the manual describes, but removes the old one while a sender still uses it.
func (s *scene) missRotation() (heal func()) {
	var token atomic.Value
	var status atomic.Int64
	token.Store(oldToken)
	s.setTokens(oldToken, newToken)
	stop := inBackground(s.t, 500*time.Millisecond, func(ctx context.Context) error {
		status.Store(int64(s.sendWithToken(ctx, token.Load().(string))))
		return nil
	})

	// The operator could have seen that the rotation is incomplete.
	const used = `max by (position) (strandline_token_last_used_timestamp_seconds{name="` + rotatedName + `",position="1"}) > 0`
	s.await("the use of the old token", func() error { return expectSeries(s.t, s.serving[0].base, used, 1) })
	s.setTokens(newToken)

	return func() {
		defer stop()
		s.await("the alert about the missed sender", func() error { return s.alerts.namesRejectedSender(rotatedName) })

		token.Store(newToken)
		s.await("a write with the new token", func() error {
			if got := status.Load(); got != http.StatusNoContent {
				return fmt.Errorf("the status is %d", got)
			}
			return nil
		})
	}
}

// sendWithToken sends an empty remote write request through the ingress. It returns the status, or 0 without a response.
func (d *deployment) sendWithToken(ctx context.Context, token string) int {
	ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
	defer cancel()

	emptySnappyBlock := []byte{0}
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, d.ingress.externalURL+"/api/v1/write", bytes.NewReader(emptySnappyBlock))
	if err != nil {
		return 0
	}
	req.Header.Set("Authorization", "Bearer "+token)
	req.Header.Set("Content-Type", "application/x-protobuf")
	req.Header.Set("Content-Encoding", "snappy")
	req.Header.Set("X-Prometheus-Remote-Write-Version", "0.1.0")

	res, err := http.DefaultClient.Do(req)
	if err != nil {
		return 0
	}
	defer res.Body.Close()
	return res.StatusCode
}

// namesRejectedSender returns an error unless a critical alert has the credential and the address of a rejected sender.
func (l *alertLedger) namesRejectedSender(credential string) error {
	l.mu.Lock()
	defer l.mu.Unlock()

	for _, a := range l.mu.active {
		pages := a.Labels["alertname"] == "StrandlineSenderRejected" && a.Labels["severity"] == "critical"
		if pages && a.Labels["credential"] == credential && a.Labels["address"] != "" {
			return nil
		}
	}
	return errors.New("it is not active")
}
