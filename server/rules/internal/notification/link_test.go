package notification

import (
	"net/url"
	"testing"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/stretchr/testify/require"
)

func TestSeriesParam(t *testing.T) {
	rule := labels.FromStrings("severity", "{{ $value }}")
	require.Equal(t, "&series="+url.QueryEscape(`{"pod":"a b"}`),
		seriesParam(labels.FromStrings("alertname", "A", "pod", "a b", "severity", "1"), rule))
	require.Empty(t, seriesParam(labels.FromStrings("alertname", "A", "severity", "1"), rule))
}

func TestAlertParam(t *testing.T) {
	rule := labels.FromStrings("empty", "", "severity", "{{ $value }}")
	require.Equal(t, "&alert="+url.QueryEscape(`{"alertname":"A","severity":"1"}`),
		alertParam(labels.FromStrings("alertname", "A", "pod", "a b", "severity", "1"), rule))
}
