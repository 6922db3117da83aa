import { useEffect } from 'preact/hooks'
import type { JSX } from 'preact'
import { base, useAddress } from './address'
import { Markdown } from './dashboards/markdown'
import { useVariant } from './embedded'
import { groupsOf, manualLink, readManual } from './manual'
import { Page } from './page'
import { useLoaded } from './polled'
import { useSession } from './session'

/** A link between pages is one to another file; those to the source lead nowhere here. */
function leads(url: string): string {
  const [, page, at] = /^(?:([\w-]+)\.md)?(?:#(.*))?$/.exec(url) ?? []
  return page === undefined && at === undefined ? url : base + manualLink(page ?? new URLSearchParams(location.search).get('page') ?? '', at)
}

/** Shows the manual that is embedded in the binary. */
export function Reader(): JSX.Element {
  const session = useSession()
  const p = useAddress().searchParams
  const { data, error } = useLoaded(() => readManual(session.server), [], 0)
  const pages = data ?? []
  const { full, embedded } = useVariant()
  const name = p.get('page') ?? ''
  const page = pages.find(x => x.name === name)
  useEffect(() => {
    document.title = `${page?.title ?? 'Manual'} – Strandline`
    if (page) document.getElementById(p.get('at') ?? '')?.scrollIntoView()
  }, [page, p])
  return <Page>
    {embedded && <p>This embedded server does not include the manual. To read it, run <code>strandline manual {name}</code>.</p>}
    {full && error !== '' && <p class="error" role="alert">{error}</p>}
    <div class="manual">
      <nav aria-label="Manual pages">{groupsOf(pages).map(group => <div key={group.title} role="group" aria-label={group.title}>
        <b>{group.title}</b>
        {group.pages.map(x => <a key={x.name} href={base + manualLink(x.name)} aria-current={x === page ? 'page' : undefined}>{x.title}</a>)}
      </div>)}</nav>
      {page ? <Markdown text={page.text} leads={leads} /> : pages.length > 0 && <p class="note">{name === '' ? <>Select a page, or start with the <a href={base + manualLink('tutorial')}>tutorial</a>.</> : `The manual has no page named “${name}”.`} You can also read the manual in a terminal with <code>strandline manual</code>.</p>}
    </div>
  </Page>
}
