package compat_test

import (
	"crypto/hmac"
	"crypto/sha256"
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/server/webhook"
)

// TestWebhookSignature verifies a signature that is computed as the manual specifies.
func TestWebhookSignature(t *testing.T) {
	t.Parallel()
	const secret = "0123456789abcdef"
	const tolerance = 5 * time.Minute
	body := []byte(`{"sequence":1}`)
	sent := time.Unix(measuredAt, 0)
	mac := hmac.New(sha256.New, []byte(secret))
	fmt.Fprintf(mac, "%d.%s", sent.Unix(), body)
	header := fmt.Sprintf("t=%d,v1=%x", sent.Unix(), mac.Sum(nil))

	require.NoError(t, webhook.Verify(secret, header, body, sent.Add(time.Minute), tolerance))
	require.Error(t, webhook.Verify(secret, header, []byte(`{"sequence":2}`), sent, tolerance), "a changed body")
	require.Error(t, webhook.Verify(secret, header, body, sent.Add(time.Hour), tolerance), "an old message")
}
