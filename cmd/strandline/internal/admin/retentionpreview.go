package admin

import "time"

// retentionProposal is the input of a retention dry run, in the syntax of the settings. An empty
// field selects the server's own setting.
type retentionProposal struct {
	Retention string // a duration
	Rules     string // a YAML list
	// Config is a configuration file with only retention settings. It replaces the server's file, so the
	// server's flags override it, as do the other fields.
	Config string
}

// RetentionPreview is the result of a retention dry run.
type RetentionPreview struct {
	// Rules are in their configured order. The last element is the default retention.
	Rules []RulePreview `json:"rules"`
	// Warnings say why a reload may have another effect. They are sent as the warnings of the response.
	Warnings []string `json:"-"`
}

// RulePreview is what one retention rule would remove.
type RulePreview struct {
	Match           string     `json:"match"` // empty for the default retention
	Keep            string     `json:"keep"`  // "0": forever
	DownsampleAfter string     `json:"downsampleAfter,omitempty"`
	Cutoff          *time.Time `json:"cutoff,omitempty"` // samples before it would be removed
	MatchedSeries   int        `json:"matchedSeries"`    // stored series that the rule applies to
	Series          int        `json:"series"`           // series that would lose samples
	Samples         int64      `json:"samples"`
	Bytes           int64      `json:"bytes"` // estimated, for one replica

	Downsampled int64 `json:"downsampled,omitempty"` // other samples, which would be downsampled
}
