import { render } from 'preact'
import { App } from './app'
import { copyExact } from './copy'
import { apply, preferences } from './preferences'
import { ignoreRepeatedClicks } from './repeatedclicks'
import { Session } from './session'
import { warnAboutUnsavedWork } from './unsaved'
import { followOtherTabs } from './userdata'
import './style.css'

followOtherTabs() // the user may have signed out while this tab was closed or on another site
const session = new Session()
void session.check() // first, because every view waits for the response
apply(preferences())
document.addEventListener('copy', copyExact)
ignoreRepeatedClicks()
warnAboutUnsavedWork()
render(<App session={session} />, document.body)
