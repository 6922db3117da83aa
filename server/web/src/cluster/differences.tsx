import type { JSX } from 'preact'
import type { SettingDifference } from './status'

/** Lists the settings that must be equal on all nodes but are not, with one row per value. */
export function Differences({ differences }: { differences: SettingDifference[] }): JSX.Element {
  return <section aria-label="Differing settings">
    <h2>Differing settings</h2>
    <table class="settings">
      <thead><tr><th scope="col">Setting</th><th scope="col">Value</th><th scope="col">Nodes</th></tr></thead>
      {differences.map(({ setting, values, items, moreItems }) => <tbody key={setting}>{values.map(({ value, nodes }, i) => <tr key={nodes[0]}>
        {i === 0 && <th scope="rowgroup" rowSpan={values.length}>
          <code>{setting}</code>
          {items && <div><i>differing: {items.join(', ')}{moreItems !== undefined && ` and ${moreItems} more`}</i></div>}
        </th>}
        <td class="word">{value}</td>
        <td class="word">{nodes.join(', ')}</td>
      </tr>)}</tbody>)}
    </table>
  </section>
}
