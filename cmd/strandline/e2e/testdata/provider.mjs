// An OpenID Connect provider on loopback. Arguments: the file of the oidc-provider module, the port and the redirect URI.
// A user's name lists their groups, separated by hyphens. The module's own pages are replaced, because they load fonts from the internet.
import { createServer } from 'node:http'

const [module, port, redirect] = process.argv.slice(2)
const { default: Provider } = await import(module)
const provider = new Provider(`http://localhost:${port}`, {
  clients: [{ client_id: 'strandline', client_secret: 's3cret', redirect_uris: [redirect] }],
  claims: { email: ['email'], groups: ['groups'] },
  pkce: { required: () => true },
  features: { devInteractions: { enabled: false } },
  findAccount: (_, sub) => ({ accountId: sub, claims: () => ({ sub, email: `${sub}@example.org`, groups: sub.split('-') }) }),
  renderError: (ctx, out) => { ctx.body = out },
})
const protocol = provider.callback()

createServer(async (req, res) => {
  const { pathname, searchParams } = new URL(req.url, provider.issuer)
  const accountId = searchParams.get('user')
  if (!pathname.startsWith('/interaction/')) return protocol(req, res)
  if (!accountId) return res.setHeader('Content-Type', 'text/html').end('<form><input name="user" autofocus></form>')
  const grant = new provider.Grant({ accountId, clientId: 'strandline' })
  grant.addOIDCScope('openid email groups')
  await provider.interactionFinished(req, res, { login: { accountId }, consent: { grantId: await grant.save() } })
}).listen(Number(port), '127.0.0.1')
