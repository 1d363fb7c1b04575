"""A Django site for regions_django.py: logins with sessions in the cache on the port in argv[1].

It takes lines "login", "visit SESSION" and "logout SESSION", and prints the session or the page.
"""

import sys

import django
from django.conf import settings

settings.configure(
    SECRET_KEY="for a test", ALLOWED_HOSTS=["*"], ROOT_URLCONF=__name__,
    INSTALLED_APPS=["django.contrib.auth", "django.contrib.contenttypes"],
    MIDDLEWARE=["django.contrib.sessions.middleware.SessionMiddleware",
                "django.contrib.auth.middleware.AuthenticationMiddleware"],
    DATABASES={"default": {"ENGINE": "django.db.backends.sqlite3", "NAME": ":memory:"}},
    SESSION_ENGINE="django.contrib.sessions.backends.cache",
    CACHES={"default": {"BACKEND": "django.core.cache.backends.memcached.PyMemcacheCache",
                        "LOCATION": "127.0.0.1:" + sys.argv[1]}})
django.setup()

from django.contrib import auth  # noqa: E402
from django.core.management import call_command  # noqa: E402
from django.http import HttpResponse  # noqa: E402
from django.test import Client  # noqa: E402
from django.urls import path  # noqa: E402

call_command("migrate", verbosity=0)
USER = auth.get_user_model().objects.create(username="user", password="the same in all regions")


def page(request, verb):
    if verb == "login":
        auth.login(request, USER)
    elif verb == "logout":
        auth.logout(request)
    return HttpResponse("in" if request.user.is_authenticated else "out")


urlpatterns = [path("<verb>", page)]

for line in sys.stdin:
    asked, *session = line.split()
    browser = Client()
    if session:
        browser.cookies["sessionid"] = session[0]
    said = browser.get("/" + asked).content.decode()
    print(browser.cookies["sessionid"].value if asked == "login" else said, flush=True)
