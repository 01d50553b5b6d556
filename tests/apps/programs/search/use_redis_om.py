"""Saves models, and finds them by each kind of field."""

import runpy

from rounds import run

Product = runpy.run_path("snippet")["Product"]


def use_models(number):
    Product(pk=f"p{number}", name="Running shoes", price=number, tags=["sale", f"lot-{number}"]).save()
    assert Product.find(Product.name % "shoe").count() == number + 1
    assert Product.find(Product.tags << [f"lot-{number // 2}"]).first().price == number // 2
    found = Product.find(~(Product.price < 1)).sort_by("-price").all()
    assert [product.price for product in found] == list(range(number, 0, -1))


run(use_models)
