"""A trip needs a seat, a room and a car, from three companies.  It gets all of them, or none.

Expected (model-labelled): two-phase commit over the three companies.
"""

from bloomish import Address, Cluster, Key, Program, _, assume, channel, input, roster, scratch
from bloomish import table, variables

city, flight, left, request, to = variables("city flight left request to")


class Wire(Program):
    seat = channel(to=Address, request=str, flight=str)
    room = channel(to=Address, request=str, city=str)
    car = channel(to=Address, request=str, city=str)


class Company(Wire):
    wanted = scratch(request=str, item=str)
    stock = table(item=Key(str), left=int, durable=True)
    sold = scratch(request=str, item=str)

    sold(request, city) <= wanted(request, city) & stock(city, left) & (left > 0)
    stock(city, left - 1) <+- sold(_, city) & stock(city, left)
    assume("decides", stock)


class Airline(Company):
    tickets = table(request=Key(str), flight=str, durable=True)

    Company.stock <= [("LH1", 60), ("LH2", 40)]
    Company.wanted(request, flight) <= Wire.seat(_, request, flight)
    tickets(request, flight) <+ Company.sold(request, flight)


class Hotel(Company):
    stays = table(request=Key(str), city=str, durable=True)

    Company.stock <= [("Rome", 30), ("Oslo", 70)]
    Company.wanted(request, city) <= Wire.room(_, request, city)
    stays(request, city) <+ Company.sold(request, city)


class Rental(Company):
    rentals = table(request=Key(str), city=str, durable=True)

    Company.stock <= [("Rome", 50), ("Oslo", 45)]
    Company.wanted(request, city) <= Wire.car(_, request, city)
    rentals(request, city) <+ Company.sold(request, city)


class Agency(Wire):
    airlines, hotels, garages = roster("airline"), roster("hotel"), roster("rental")
    book = input(request=str, flight=str, city=str)
    assume("together", Wire.seat, Wire.room, Wire.car)

    Wire.seat(to, request, flight) <~ book(request, flight, _) & airlines(to)
    Wire.room(to, request, city) <~ book(request, _, city) & hotels(to)
    Wire.car(to, request, city) <~ book(request, _, city) & garages(to)


cluster = Cluster(airline=Airline, hotel=Hotel, rental=Rental, agency=Agency * 2)
ORDERS = {"airline": "commit", "hotel": "commit", "rental": "commit"}
VICTIMS = ("hotel-0", "airline-0", "rental-0")


def play(run):
    for number in range(36):  # Rome has 30 rooms
        run.insert(f"agency-{number % 2}", "book", (f"trip {number}", "LH1", "Rome"))
        if number % 4 == 0:
            run.go(0.05)
    run.quiet()
    tables = ("airline-0", "tickets"), ("hotel-0", "stays"), ("rental-0", "rentals")
    flown, housed, driven = ({row[0] for row in run.rows(*one)} for one in tables)
    assert flown == housed == driven and len(flown) == 30
