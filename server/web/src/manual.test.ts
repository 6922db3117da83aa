import { expect, test } from 'vitest'
import { groupsOf, settingsOf, type Setting } from './manual'

const settings = (name: string, ...lines: string[]): Setting[] => settingsOf([{ name, text: ['# Title', ...lines].join('\n') }])

test('the configuration page has an entry for each setting', () => {
  const found = settings('configuration',
    '## Every setting',
    '```sh', '# not a heading', '```',
    '- `listen` (`127.0.0.1:9595`): Address to listen on.',
    '- `users` (file only, reload): Users (see below): one',
    '  per line.',
    '- `insecure`: Allow plain HTTP.',
    '```yaml', '- `example`: not a setting', '```')
  expect(found.map(e => [e.name, e.at, e.text])).toEqual([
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
  expect(settings('live', '- `step`: Interval between results.')).toEqual([])
})
