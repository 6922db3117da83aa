package document

import (
	"net/url"

	"github.com/strandline-db/strandline/server/webhook"
)

// Webhook is the webhook of a rule or an SLO. A document has ID, URL and Secret, and a response has ID, Target and Signed.
// A request either sets URL and Secret, or repeats a response to keep them. An empty one removes the webhook.
type Webhook struct {
	ID     string `yaml:"id" json:"id"`
	URL    string `yaml:"url" json:"url,omitempty"`
	Secret string `yaml:"secret" json:"secret,omitempty"`
	Target string `yaml:"target" json:"target,omitempty"` // scheme, host and port
	Signed bool   `yaml:"signed" json:"signed,omitempty"`
}

// Redacted returns the form for a response. The path of a URL often is a credential.
func (w *Webhook) Redacted() Webhook {
	out := Webhook{ID: w.ID, Signed: w.Secret != ""}
	if u, err := url.Parse(w.URL); err == nil {
		out.Target = webhook.Origin(u)
	}
	return out
}
