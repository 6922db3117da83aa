import { useState } from 'preact/hooks'
import type { JSX } from 'preact'
import { base } from '../address'
import { exactProps } from '../copy'
import { gapsIn, plural, short } from '../format'
import { Expression, State } from '../parts'
import { number } from '../result'
import { useSession } from '../session'
import { breaks, changes, outcomeText, verdict, type Check, type Reference } from './checks'

const firstChecks = 10

/** Names a dashboard or rule, with a link if the user can open it. */
export function ReferenceLink({ to: r }: { to: Reference }): JSX.Element {
  const session = useSession()
  const { team, managesAllTeams } = session
  const link = r.kind === 'dashboard' ? `dashboards?${new URLSearchParams({ id: r.id ?? '', ...r.team && { owner: r.team } }).toString()}` : `alerts?${new URLSearchParams({ show: 'rules', search: r.name }).toString()}`
  return <>{r.kind} {r.kind !== 'subscription' && ((r.team ?? '') === team || managesAllTeams) ? <a href={base + link}>{r.name}</a> : <b>{r.name}</b>}{r.team && ` (team ${session.teamName(r.team)})`}</>
}

/** Shows which rules and panels a drop changes. The others are behind disclosures. */
export function CheckList({ checks }: { checks: Check[] }): JSX.Element {
  const changed = checks.filter(changes)
  const unchecked = checks.filter(c => c.outcome === 'unchecked')
  const unchanged = checks.filter(c => c.outcome === 'unchanged')
  return <div class="checks">
    <p class={checks.some(breaks) ? 'verdict error' : unchanged.length < checks.length ? 'verdict warning' : 'verdict'}>{verdict(checks)}</p>
    {changed.length > 0 && <Rows checks={changed} />}
    {unchecked.length > 0 && <details open={changed.length === 0}><summary>{unchecked.length} not checked</summary><Rows checks={unchecked} /></details>}
    {unchanged.length > 0 && <details><summary>{unchanged.length} unchanged</summary><Rows checks={unchanged} /></details>}
    <p class="note">Each query was evaluated at the current time, with and without the drop. Dashboard variables match all values, or have their defaults.</p>
  </div>
}

function Rows({ checks }: { checks: Check[] }): JSX.Element {
  const [all, showAll] = useState(false)
  return <>
    <ul>{(all ? checks : checks.slice(0, firstChecks)).map((c, i) => <Row key={i} check={c} />)}</ul>
    {checks.length > firstChecks && <button class="quiet" onClick={() => showAll(!all)}>{all ? 'Show fewer' : `Show all ${plural(checks.length, 'query', 'queries')}`}</button>}
  </>
}

function Row({ check: c }: { check: Check }): JSX.Element {
  const [state, word] = breaks(c) ? ['failing', 'breaks'] : changes(c) ? ['ticket', 'changes'] : c.outcome === 'unchecked' ? ['unknown', 'unknown'] : ['ok', 'same']
  return <li>
    <State is={state} word={word} />
    <div>
      <p><ReferenceLink to={c} />{c.part && `, ${c.part}`}</p>
      {c.query && <p><Expression query={c.query} /></p>}
      <p>{outcomeText(c)}{c.compared && <i> Compared without its conditions, as <code>{c.compared}</code>.</i>}</p>
      {c.example && c.outcome !== 'labels' && <Example {...c.example} />}
    </div>
  </li>
}

function Example({ series, before, after }: NonNullable<Check['example']>): JSX.Element {
  const valueOf = (text: string | undefined): number | null => text === undefined ? null : number(text)
  const gap = gapsIn([valueOf(before), valueOf(after)])
  const shown = (text: string | undefined): JSX.Element => text === undefined ? <b>absent</b> : <b {...exactProps(valueOf(text))}>{short(valueOf(text), '', undefined, gap(valueOf(text)))}</b>
  return <p class="note">{series === '{}' ? 'The result' : <code>{series}</code>} is {shown(before)} now, and would be {shown(after)}.</p>
}
