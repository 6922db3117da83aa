import { expect, test } from 'vitest'
import { entriesOf, groupsOf, type Entry } from './manual'

const entries = (name: string, ...lines: string[]): Entry[] => entriesOf({ name, title: 'Title', text: ['# Title', ...lines].join('\n') })

test('comments in code blocks are not headings', () => {
  const found = entries('backup', '## Create', '```sh', '# every night', 'strandline backup', '```', '## Restore `--force`', '```', '# once', '```')
  expect(found.map(e => [e.name, e.at])).toEqual([['Title', ''], ['Create', 'create'], ['Restore --force', 'restore---force']])
})

test('the configuration page has an entry for each setting', () => {
  const found = entries('configuration',
    '## Every setting',
    '- `listen` (`127.0.0.1:9595`): Address to listen on.',
    '- `users` (file only, reload): Users (see below): one',
    '  per line.',
    '- `insecure`: Allow plain HTTP.',
    '```yaml', '- `example`: not a setting', '```')
  expect(found.filter(e => e.setting).map(e => [e.name, e.at, e.text])).toEqual([
    ['listen', 'every-setting', 'Address to listen on.'],
    ['users', 'every-setting', 'Users (see below): one per line.'],
    ['insecure', 'every-setting', 'Allow plain HTTP.'],
  ])
})

test('pages are grouped in the order of the server', () => {
  const page = { title: '', text: '' }
  const groups = groupsOf([{ ...page, name: 'tutorial', group: 'Start' }, { ...page, name: 'install', group: 'Start' }, { ...page, name: 'rules', group: 'Alert' }])
  expect(groups.map(g => [g.title, g.pages.map(p => p.name)])).toEqual([['Start', ['tutorial', 'install']], ['Alert', ['rules']]])
  expect(groupsOf([{ ...page, name: 'rules' }]).map(g => g.title)).toEqual(['Pages'])
})

test('lists on other pages are not settings', () => {
  expect(entries('live', '- `step`: Interval between results.').map(e => e.name)).toEqual(['Title'])
})
