import type { JSX } from 'preact'
import { useEffect } from 'preact/hooks'
import { base, useAddress } from '../address'
import { Problems, useServerHealth, useSilences } from '../cluster/health'
import { restoreFocus } from '../focus'
import { Page } from '../page'
import type { Polled } from '../polled'
import { useSession } from '../session'
import { useGrowth } from '../span'
import { Active } from './active'
import { AlertPage } from './alertpage'
import { Objectives } from './objectives'
import { RuleEditor } from './ruleeditor'
import { SilenceList } from './silencelist'
import type { Silences } from './silences'
import { linkTo, parseView, showFrom, tabs, type Tab } from './state'
import { Subscriptions } from './subscriptions'
import { RuleList } from './rulelist'
import './style.css'

const ServerProblems = ({ silences }: { silences: Polled<Silences> }): JSX.Element => <Problems found={useServerHealth(silences).found} />

// Subscriptions are listed with the rules. Their own view remains for links and the search.
const listedTabs = (Object.keys(tabs) as Tab[]).filter(t => t !== 'subscriptions')

/** Alerts, and what they come from. */
export function Alerts(): JSX.Element {
  const view = parseView(useAddress())
  useGrowth(view.from?.text)
  const show = showFrom(view)
  const silences = useSilences()
  const { scoped, mayStore } = useSession()
  useEffect(() => {
    if (view.alert === '') document.title = `${tabs[view.tab]} – Strandline`
  }, [view.tab, view.alert])
  if (view.alert !== '') return <Page span={view} go={show}><AlertPage key={view.alert} view={view} show={show} silences={silences} /></Page>
  const current = view.tab === 'subscriptions' ? 'rules' : view.tab
  const isSLOPage = view.tab === 'objectives' && view.open !== ''
  const closeEditor = (): void => {
    restoreFocus('.alerts-head .primary')
    show({ creating: false })
  }
  return <Page {...view.tab === 'alerts' || isSLOPage ? { span: view, go: show } : {}}>
    <div class="alerts-head">
      <nav class="tabs" aria-label="Alerts">{listedTabs.map(t =>
        <a key={t} aria-current={t === current ? 'page' : undefined} href={base + linkTo({ ...view, tab: t, state: '', search: '', open: '', group: '', within: [], creating: false })}>{tabs[t]}</a>)}</nav>
      {mayStore && !view.creating && current !== 'silences' && !isSLOPage && <a class="primary" href={base + linkTo({ ...view, creating: true })}>New {current === 'objectives' ? 'SLO' : 'alert'}</a>}
    </div>
    {view.creating && current !== 'objectives' && <RuleEditor done={closeEditor} />}
    {!scoped && <ServerProblems silences={silences} />}
    {view.tab === 'alerts' && <Active view={view} show={show} silences={silences} />}
    {view.tab === 'rules' && <RuleList view={view} show={show} lacksAlertmanager={silences.data?.alertmanagers.length === 0} />}
    {view.tab === 'silences' && <SilenceList silences={silences} />}
    {view.tab === 'objectives' && <Objectives view={view} show={show} />}
    {current === 'rules' && <Subscriptions view={view} show={show} />}
  </Page>
}
