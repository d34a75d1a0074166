"""Visits a Django site whose sessions and cache are at a port. Prints each visitor's own and all visits."""

import sys

import django
from django.conf import settings
from django.core.cache import cache
from django.http import HttpResponse
from django.test import Client
from django.urls import path

settings.configure(
    ALLOWED_HOSTS=["testserver"],
    ROOT_URLCONF=__name__,
    SECRET_KEY="dummy",
    MIDDLEWARE=["django.contrib.sessions.middleware.SessionMiddleware"],
    SESSION_ENGINE="django.contrib.sessions.backends.cache",
    CACHES={
        "default": {
            "BACKEND": "django.core.cache.backends.redis.RedisCache",
            "LOCATION": f"redis://127.0.0.1:{sys.argv[1]}/2",
        }
    },
)
django.setup()


def home(request):
    request.session["visits"] = request.session.get("visits", 0) + 1
    cache.add("visits", 0)
    return HttpResponse(f"{request.session['visits']}/{cache.incr('visits')}")


urlpatterns = [path("", home)]

first, second = Client(), Client()
pages = [visitor.get("/") for visitor in (first, first, second)]
cache.clear()
pages.append(first.get("/"))
print(*(page.content.decode() for page in pages))
