"""What the tests in a browser do again and again."""

from contextlib import aclosing

from logd_client import aio


async def create(site, topic, values, **login):
    async with aio.Admin(site.address, **login) as admin:
        await admin.create_topic(topic, partitions=1)
    await produce(site, topic, values, **login)


async def produce(site, topic, values, **login):
    async with aio.Producer(site.address, **login) as producer:
        await (await producer.send_many(topic, values))


async def answer(queue, count, how):
    async with aclosing(queue.take(count)) as messages:
        for _ in range(count):
            how(await anext(messages))


def link(page, name):
    return page.get_by_role("link", name=name, exact=True)


def button(page, name):
    return page.get_by_role("button", name=name, exact=True)


async def log_in(page, user, password):
    await page.get_by_label("User").fill(user)
    await page.get_by_label("Password").fill(password)
    await button(page, "Log in").click()
