"""Logging in and out, and who may see a page."""

from __future__ import annotations

from typing import Final

from logd_wire.errors import AuthenticationError, ConfigError
from starlette.responses import RedirectResponse, Response

from logd.console.page_request import PageRequest, Route
from logd.console.problems import Problem
from logd.console.sessions import new_cookie


async def admit(request: PageRequest) -> None:
    """Ask the cluster who the visitor is. Raises Problem with 401 if a login is needed."""
    sessions = request.site.sessions
    refusal = Problem(401, "This cluster needs a login.")
    if request.session is None and request.site.require_login:
        raise refusal
    try:
        identity = await request.clients.identity()
    except AuthenticationError:
        identity = None
    if request.session is not None:
        if identity is None or identity.principal != f"User:{request.session.user}":
            await sessions.end(request.cookie)
            request.session = None
            raise refusal
    elif identity is None or identity.mode == "enforced":
        # What was sampled while the cluster was open.
        await sessions.anonymous.drop_shared()
        raise refusal
    request.identity = identity


def _destination(request: PageRequest) -> str:
    wanted = request.text("next")
    return wanted if request.is_own(wanted) else request.url()


def enter(request: PageRequest) -> Response:
    """The answer to a link on another site: a page that asks again, this time with the cookie."""
    is_second = request.segments == ["enter"]
    wanted = _destination(request) if is_second else request.here()
    response = request.page("enter.html", next=wanted)
    if not is_second:
        # Another URL, so that a browser that stays cross-site gets the link and not a loop.
        response.headers["refresh"] = f"0; url={request.url('enter', next=wanted)}"
    return response


async def _entered(request: PageRequest) -> Response:
    return RedirectResponse(_destination(request), 303)


def _form(request: PageRequest, refusal: str = "", status: int = 200) -> Response:
    return request.page("login.html", status=status, refusal=refusal, next=_destination(request))


async def _show(request: PageRequest) -> Response:
    return _form(request)


async def _log_in(request: PageRequest) -> Response:
    sessions = request.site.sessions
    user, password = request.form.get("username", ""), request.form.get("password", "")
    if not user or not password:
        return _form(request, "Give a user name and a password.", 400)
    try:
        with request.site.logins.take():
            cookie = await sessions.log_in(user, password)
    except AuthenticationError as error:
        return _form(request, f"The login was refused: {error.message}.", 401)
    except ConfigError as error:
        return _form(request, error.text, 400)
    await sessions.end(request.cookie)
    request.cookie = cookie
    return RedirectResponse(_destination(request), 303)


async def _log_out(request: PageRequest) -> Response:
    await request.site.sessions.end(request.cookie)
    request.cookie = new_cookie()
    return RedirectResponse(request.url("login"), 303)


ROUTES: Final = [
    Route("GET", "/enter", _entered, public=True),
    Route("GET", "/login", _show, public=True),
    Route("POST", "/login", _log_in, public=True),
    Route("POST", "/logout", _log_out, public=True),
]
