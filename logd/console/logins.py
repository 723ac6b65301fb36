"""Logging in and out, and who may see a page."""

from __future__ import annotations

from typing import Final

from logd_wire.errors import AuthenticationError, ConfigError
from starlette.responses import RedirectResponse, Response

from logd.console.problems import Problem
from logd.console.sessions import new_cookie
from logd.console.visit import Route, Visit


async def admit(visit: Visit) -> None:
    """Ask the cluster who the visitor is. Raises Problem with 401 if a login is needed."""
    sessions = visit.site.sessions
    refusal = Problem(401, "This cluster needs a login.")
    if visit.session is None and visit.site.require_login:
        raise refusal
    try:
        identity = await visit.clients.identity()
    except AuthenticationError:
        identity = None
    if visit.session is not None:
        if identity is None or identity.principal != f"User:{visit.session.user}":
            await sessions.end(visit.cookie)
            visit.session = None
            raise refusal
    elif identity is None or identity.mode == "enforced":
        # What was sampled while the cluster was open.
        await sessions.anonymous.drop_shared()
        raise refusal
    visit.identity = identity


def _destination(visit: Visit) -> str:
    wanted = visit.text("next")
    return wanted if visit.is_own(wanted) else visit.url()


def enter(visit: Visit) -> Response:
    """The answer to a link on another site: a page that asks again, this time with the cookie."""
    is_second = visit.segments == ["enter"]
    wanted = _destination(visit) if is_second else visit.here()
    response = visit.page("enter.html", next=wanted)
    if not is_second:
        # Another URL, so that a browser that stays cross-site gets the link and not a loop.
        response.headers["refresh"] = f"0; url={visit.url('enter', next=wanted)}"
    return response


async def _entered(visit: Visit) -> Response:
    return RedirectResponse(_destination(visit), 303)


def _form(visit: Visit, refusal: str = "", status: int = 200) -> Response:
    return visit.page("login.html", status=status, refusal=refusal, next=_destination(visit))


async def _show(visit: Visit) -> Response:
    return _form(visit)


async def _log_in(visit: Visit) -> Response:
    sessions = visit.site.sessions
    user, password = visit.form.get("username", ""), visit.form.get("password", "")
    if not user or not password:
        return _form(visit, "Give a user name and a password.", 400)
    try:
        with visit.site.logins.take():
            cookie = await sessions.log_in(user, password)
    except AuthenticationError as error:
        return _form(visit, f"The login was refused: {error.message}.", 401)
    except ConfigError as error:
        return _form(visit, error.text, 400)
    await sessions.end(visit.cookie)
    visit.cookie = cookie
    return RedirectResponse(_destination(visit), 303)


async def _log_out(visit: Visit) -> Response:
    await visit.site.sessions.end(visit.cookie)
    visit.cookie = new_cookie()
    return RedirectResponse(visit.url("login"), 303)


ROUTES: Final = [
    Route("GET", "/enter", _entered, public=True),
    Route("GET", "/login", _show, public=True),
    Route("POST", "/login", _log_in, public=True),
    Route("POST", "/logout", _log_out, public=True),
]
