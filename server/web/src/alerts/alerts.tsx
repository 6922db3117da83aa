import type { JSX } from 'preact'
import { useEffect } from 'preact/hooks'
import { base, useAddress } from '../address'
import { Problems, useOverview, useSilences } from '../cluster/health'
import { useLazy } from '../lazy'
import { Page } from '../page'
import type { Polled } from '../polled'
import { useSession } from '../session'
import { useGrowth } from '../span'
import { Active } from './active'
import { AlertPage } from './alertpage'
import { Objectives } from './objectives'
import { SilenceList } from './silencelist'
import type { Silences } from './silences'
import { linkTo, parseView, showFrom, tabs, type Tab } from './state'
import { Subscriptions } from './subscriptions'
import { RuleList } from './rulelist'
import './style.css'

const ServerProblems = ({ silences }: { silences: Polled<Silences> }): JSX.Element => <Problems found={useOverview(silences).found} />

const loadEditor = async () => (await import('./ruleeditor')).RuleEditor

function NewAlert({ done }: { done: () => void }): JSX.Element {
  const { loaded: RuleEditor, failed } = useLazy(loadEditor)
  return RuleEditor ? <RuleEditor done={done} /> : <>{failed && <p class="error" role="alert">Failed to load the rule editor. Reload the page.</p>}</>
}

// Subscriptions are listed with the rules. Their own view remains for links and the search.
const listedTabs = (Object.keys(tabs) as Tab[]).filter(t => t !== 'subscriptions')

/** Alerts, and what they come from. */
export function Alerts(): JSX.Element {
  const view = parseView(useAddress())
  useGrowth(view.from?.text)
  const show = showFrom(view)
  const silences = useSilences()
  const { scoped } = useSession()
  useEffect(() => { document.title = `${tabs[view.tab]} – Strandline` }, [view.tab])
  return <Page {...view.tab === 'alerts' || view.tab === 'objectives' && view.open !== '' ? { span: view, go: show } : {}}>
    <nav class="tabs" aria-label="Alerts">{(Object.keys(tabs) as Tab[]).map(t =>
      <a key={t} aria-current={t === view.tab ? 'page' : undefined} href={base + linkTo({ ...view, tab: t, state: '', search: '', open: '', group: '', within: [] })}>{tabs[t]}</a>)}</nav>
    {!scoped && <ServerProblems silences={silences} />}
    {view.tab === 'alerts' && <Active view={view} show={show} silences={silences} />}
    {view.tab === 'rules' && <RuleList view={view} show={show} />}
    {view.tab === 'silences' && <SilenceList silences={silences} />}
    {view.tab === 'objectives' && <Objectives view={view} show={show} />}
    {view.tab === 'subscriptions' && <Subscriptions view={view} show={show} />}
  </Page>
}
