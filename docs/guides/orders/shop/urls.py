from django.http import HttpResponse
from django.urls import path

from shop.models import Order
from shop.tasks import charge


def place_order(_request, number):
    Order.objects.create(pk=number)
    charge.delay(number)
    return HttpResponse()


urlpatterns = [path("orders/<int:number>", place_order)]
