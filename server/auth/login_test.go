package auth

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/server/webhook/hooktest"
)

// FuzzLoginCookies checks that no state cookie passes without its state, and that a changed session cookie of a
// provider's user is rejected.
func FuzzLoginCookies(f *testing.F) {
	// The token file does not exist, so a request to the provider would fail before it is sent.
	n := newNode(f, hooktest.NewStore(), &Options{Providers: []Provider{{Issuer: "https://id.invalid", TokenFile: f.TempDir() + "/missing",
		ClientID: "c", ClientSecret: "s", Mappings: []Mapping{{Group: "staff", Role: Read}}}}})
	user, err := n.a.match(n.a.signIn.mappings, "ann", []string{"u1"}, []string{"staff"})
	require.NoError(f, err)
	session, err := n.Open(f.Context(), user)
	require.NoError(f, err)
	require.Equal(f, "ann read", n.who(f, session))
	f.Add("expires=9999999999&id=a&next=graph", "", uint(0))
	f.Add("AAAA", "state", uint(len(session)-2))
	f.Fuzz(func(t *testing.T, cookie, state string, kept uint) {
		_, err := n.FinishLogin(t.Context(), n.a, &Login{Cookie: cookie}, state, "code")
		require.ErrorIs(t, err, ErrDenied)
		if changed := session[:kept%uint(len(session))] + cookie; n.who(t, changed) != "" {
			require.Equal(t, session, strings.NewReplacer("\r", "", "\n", "").Replace(changed), "base64 ignores only line breaks")
		}
	})
}
