import { render } from 'preact'
import { App } from './app'
import { copyExact } from './copy'
import { apply, preferences } from './preferences'
import { Session } from './session'
import './style.css'

const session = new Session()
void session.check() // first, because every view waits for the response
apply(preferences())
document.addEventListener('copy', copyExact)
render(<App session={session} />, document.body)
